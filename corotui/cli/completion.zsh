#compdef corotui
# zsh completion for corotui. Add `source <(corotui completion zsh)` to ~/.zshrc after compinit,
# or save this file as _corotui in a directory of $fpath.
_corotui() {
    local line
    local -a described
    while IFS= read -r line; do
        case $line in
            :directory) _files -/ ;;
            :file) _files ;;
            *) described+=("${${line%%$'\t'*}//:/\\:}:${line#*$'\t'}") ;;
        esac
    done < <("${words[1]}" __complete "${(@)words[2,CURRENT]}" 2>/dev/null)
    (( $#described )) && _describe corotui described
}
if [[ $funcstack[1] == _corotui ]]; then _corotui "$@"; else compdef _corotui corotui; fi
