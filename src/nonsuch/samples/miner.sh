#!/bin/sh
# Mines in a contest: sh miner.sh HOST PORT CODE
# On older Macs, write shasum -a 256 instead of sha256sum.
work=$(mktemp) # has the last line with WORK, with its number and the name before it
trap 'rm -f "$work"' EXIT
trap exit INT TERM

mine() {
    echo "HELLO $1"
    # nc notices a lost connection only when it sends. The contest ignores empty lines.
    while [ -e "$work" ] && sleep 1; do echo; done &
    nonce=$(date +%s)000 # not those of the last connection again
    while [ -e "$work" ]; do
        read -r number name _ first bits <"$work"
        if [ -z "$bits" ] || [ "$number" = "$done" ]; then # wait for the next line with WORK
            sleep 0.1
            continue
        fi
        text="$first $name $nonce"
        hash=$(printf %s "$text" | sha256sum)
        hash=${hash%"${hash#????????}"} # the first 8 digits, enough for 32 zero bits
        if [ $((0x$hash >> (32 - bits))) = 0 ]; then
            echo "BLOCK $text"
            done=$number
        fi
        nonce=$((nonce + 1))
        [ -z "$2" ] || sleep "$2" # between two tries
    done
    echo BYE
}

listen() {
    name= status=0
    while read -r line; do
        echo "< $line"
        case $line in
        "OK task "*) name=${line##* } ;;
        "WORK "*)
            number=$((number + 1))
            echo "$number $name $line" >"$work"
            ;;
        "NO pause"* | "NO end"*) : >"$work" ;;
        NO*) [ -n "$name" ] || { status=1 && break; } ;; # HELLO was refused
        esac
    done
    rm -f "$work"
    return $status
}

while mine "$3" "$4" | nc "$1" "$2" | listen; do
    echo "no connection; trying again in 2 s"
    sleep 2
    work=$(mktemp)
done
exit 1
