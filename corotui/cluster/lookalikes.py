"""Detection of characters that look like ASCII, such as the Cyrillic о in `nоde1`, fullwidth letters or U+2010.

Node and cluster names are ASCII. A word (text between whitespace) is suspicious if it looks like ASCII but is not.
"""

import re
import unicodedata
from collections.abc import Callable, Iterable

# Maps each lookalike to the ASCII character that it resembles. Based on the ASCII mappings in Unicode's confusables.txt
# (UTS 39). Compatibility forms (fullwidth, mathematical) are handled by NFKC normalization.
_LOOKALIKES = {
    lookalike: ascii_letter
    for ascii_letter, lookalikes in {
        "a": "аɑα", "b": "ЬƄ", "c": "сϲᴄ", "d": "ԁ", "e": "еҽ", "g": "ɡց", "h": "һհ", "i": "іıɩι", "j": "јϳȷ",
        "k": "κк", "l": "ӏǀⵏ", "n": "ոռη", "o": "оοօᴏσ", "p": "рρ", "q": "ԛգզ", "r": "гᴦ", "s": "ѕꜱ", "t": "т",
        "u": "υսᴜ", "v": "νѵᴠ", "w": "ԝᴡա", "x": "х", "y": "уγү", "z": "ᴢ",
        "A": "АΑᎪ", "B": "ВΒᏴ", "C": "СᏟϹ", "D": "Ꭰᗪꓓ", "E": "ЕΕᎬ", "F": "ϜᖴꓝԲ", "G": "ԌᏀ", "H": "НΗᎻ",
        "I": "ІΙӀ", "J": "ЈᎫͿ", "K": "КΚᏦ", "L": "ᏞլⳐꓡ", "M": "МΜᎷ", "N": "Νꓠ", "O": "ОΟՕ", "P": "РΡᏢ", "Q": "ⵕ",
        "R": "ᏒᎡꓣ", "S": "ЅՏᏚ", "T": "ТΤᎢ", "U": "ՍሀꓴԱ", "V": "ѴᏙꓦ", "W": "ԜᎳꓪ", "X": "ХΧꓫ", "Y": "УΥҮ", "Z": "ΖᏃꓜ",
        "3": "ЗӠ", "6": "б", "-": "‐‑‒⁃−", ".": "․", "/": "⁄∕", ":": "∶꞉ː",
    }.items()
    for lookalike in lookalikes
}  # fmt: skip


def show_lookalikes(text: str, show: Callable[[str], str]) -> str:
    """Replace each lookalike with `show(character)`, in words that appear to be entirely ASCII."""
    return re.sub(r"[^ \n\t]+", lambda word: _show_word(word[0], show), text)


def _show_word(word: str, show: Callable[[str], str]) -> str:
    if word.isascii() or not all(map(str.isascii, map(_ascii_lookalike, word))):
        return word
    return "".join(char if char.isascii() else show(char) for char in word)


def _ascii_lookalike(character: str) -> str:
    """Return the ASCII character that this character resembles, or the character itself if there is none."""
    plain = unicodedata.normalize("NFKC", character)
    return _LOOKALIKES.get(plain, plain) if len(plain) == 1 else character


def skeleton(name: str) -> str:
    """Return a normalized form that is equal for names that an operator could confuse.

    Ignores case, invisible characters, and the differences between a letter and its lookalikes, between "1", "l" and
    "I", between "0" and "O", and between "rn" and "m".
    """
    composed = unicodedata.normalize("NFKC", name)
    visible = (char for char in composed if unicodedata.category(char)[0] not in "CMZ")
    folded = "".join(_LOOKALIKES.get(char, char) for char in visible)
    ones = folded.replace("1", "l").replace("I", "l").replace("|", "l").replace("0", "o")
    return ones.casefold().replace("rn", "m").replace("vv", "w")


def alike(names: Iterable[str]) -> list[tuple[str, ...]]:
    """Return groups of names that look the same but differ, in input order."""
    groups: dict[str, dict[str, None]] = {}
    for name in names:
        groups.setdefault(skeleton(name), {})[name] = None
    return [tuple(group) for group in groups.values() if len(group) > 1]


def lookalike_messages(names: Iterable[str], what: str) -> list[str]:
    """Return a message for each group of names that look alike, listing the code points in which the names differ.

    Names that differ only in case count as equal, as host names do. `what` is a plural noun, such as "Node names".
    """
    sentences = []
    for group in alike(names):
        distinct = tuple({name.casefold(): name for name in reversed(group)}.values())[::-1]
        if len(distinct) > 1:
            listed = ", ".join(_with_code_points(name, distinct) for name in distinct)
            sentences.append(f"{what} look alike but are different: {listed}.")
    return sentences


def _with_code_points(name: str, group: tuple[str, ...]) -> str:
    """Append the characters that distinguish a name from the rest of its group: `nodel (with U+006C)`."""
    own = dict.fromkeys(char for char in name if any(char not in other for other in group))
    if not own:
        return name
    return f"{name} (with {' '.join(f'U+{ord(char):04X}' for char in own)})"
