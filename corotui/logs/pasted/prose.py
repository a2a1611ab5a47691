"""Tell a person's sentences from the output of programs. Pure."""

from corotui.patterns import regex

_PERSONAL = regex(r"\bI\b(?!/)|(?i:\b(?:we|my|our|me|thanks|hello|hi|anyone|seems?|following|this is the)\b)|[?:]$")
_GREETING = regex(r"(?i)(?:dear|regards|(?:best|kind) \w+|cheers|thank you|good (?:morning|evening))\b")
_HEADER = regex(
    r"(?i)(?:from|to|b?cc|subject|date|sent|reply-to|message-id|in-reply-to|references|mime-version|received|importance"
    r"|(?:content|list|x)-[\w-]+|tel|phone|mobile|fax|e-?mail|web): "
    r"|(?:status|state): (?:open|new|closed|resolved|in progress|assigned)$"
)
"""The headers and the signature of a mail, and the state of a ticket."""
_OF_MAIL = regex(
    r"(?i)\b(?:the sender|external (?:sender|e?-?mail)|intended recipient|attachments|confidential|this e-?mail)\b"
)
_ABOUT_ERRORS = regex(
    r"(?i)(?:errors?|warnings?) (?:is|are|was|were|has|have) |no (?:more )?(?:errors?|warnings?) since "
)
_PLAIN_WORD = regex(r"\(?[^\W\d_][\w'’-]*[.,;:!?)]*")
_LINKING = regex(r"(?i)\b(?:the|an?|this|that|it|and|but|after|since|when|was|were|has|have)\b")
_MIN_WORDS = 6
_PLAIN_SHARE = 0.8


def is_personal(text: str) -> bool:
    """True if a text has words or punctuation that programs rarely use."""
    return _PERSONAL.search(text) is not None


def is_part_of_mail(text: str) -> bool:
    """True for a header, a disclaimer or a remark that a person's message has, even if it has the words of an error."""
    return bool(_HEADER.match(text) or _ABOUT_ERRORS.match(text) or _OF_MAIL.search(text))


def is_prose(text: str) -> bool:
    """True for a line of a mail or a ticket."""
    words = text.split()
    is_plain = sum(_PLAIN_WORD.fullmatch(word) is not None for word in words) >= _PLAIN_SHARE * len(words)
    if not is_plain:
        return False
    if is_personal(text) or _GREETING.match(text):
        return True
    return len(words) >= _MIN_WORDS and not words[0].endswith(":") and _LINKING.search(text) is not None
