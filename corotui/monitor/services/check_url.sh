# The command for a check that is a URL, which is in `url`. A status below 400 passes. It uses no proxy and no redirect.
# A client that is broken itself must not look like a failing service.
# shellcheck disable=SC2154
if curl -q --version >/dev/null 2>&1; then
    printf 'url = "%s"\n' "$url" | curl -q --silent --show-error --fail --globoff --noproxy '*' -o /dev/null -K -
    exit
fi
for python in python3 /usr/libexec/platform-python; do
    "$python" -I -S -c "import http.client" >/dev/null 2>&1 || continue
    printf %s "$url" | "$python" -I -S -c '
import http.client, signal, sys, urllib.parse
signal.signal(signal.SIGINT, signal.SIG_DFL)
url = urllib.parse.urlsplit(sys.stdin.read())
kind = http.client.HTTPSConnection if url.scheme == "https" else http.client.HTTPConnection
try:
    connection = kind(url.netloc)
    connection.request("GET", (url.path or "/") + ("?" + url.query if url.query else ""))
    response = connection.getresponse()
    if response.status >= 400:
        sys.exit("HTTP status %d %s" % (response.status, response.reason))
    while response.read(65536):
        pass
except (OSError, http.client.HTTPException) as error:
    sys.exit(str(error) or type(error).__name__)
'
    exit
done
echo "neither curl nor python3 is installed and working"
exit 127
