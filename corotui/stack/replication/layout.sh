# Prints how a PostgreSQL data directory is laid out. It only reads, and does so with the rights of the owner.
# Arguments: USER DATADIR

READ='
export LC_ALL=C
cd "$1" || exit
[ ! -L "$1" ] || echo "link: $1"
export HERE="$(pwd -P)"
echo "path: $HERE"
awk "{ gsub(/\\\\040/, \" \", \$2) } index(\$2 \"/\", ENVIRON[\"HERE\"] \"/\") == 1 { print \"mount: \" \$2 }" \
    /proc/self/mounts || exit
for name in *; do
    echo "entry: $name"
    [ ! -L "$name" ] || echo "link: $1/$name"
done
ls pg_tblspc | sed "s/^/tablespace: /"
df -Pk . | awk "NR == 2 { print \"free: \" \$4 }"
du -sk .corotui-copy "$1.corotui-copy" | awk "{ print \"unfinished: \" \$1 }"
du -sk --exclude=pg_wal --exclude=pg_xlog . | awk "{ print \"size: \" \$1 }"
'

read_layout() { limit 12 chroot --userspec="$1" / sh -c "$READ" sh "$2" 2>/dev/null; }

section layout read_layout "$2" "$3"
