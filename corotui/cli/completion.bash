# bash completion for corotui. Add `eval "$(corotui completion bash)"` to ~/.bashrc,
# or save this file in the completions directory of bash-completion.
_corotui() {
    local current=${COMP_WORDS[COMP_CWORD]} word help
    [[ $current == '=' ]] && current=
    COMPREPLY=()
    while IFS=$'\t' read -r word help; do
        case $word in
            :directory) compopt -o filenames 2>/dev/null
                while IFS= read -r word; do COMPREPLY+=("$word"); done < <(compgen -d -- "$current") ;;
            :file) compopt -o filenames 2>/dev/null
                while IFS= read -r word; do COMPREPLY+=("$word"); done < <(compgen -f -- "$current") ;;
            *) COMPREPLY+=("$word") ;;
        esac
    done < <("$1" __complete "${COMP_WORDS[@]:1:COMP_CWORD}" 2>/dev/null)
}
complete -F _corotui corotui
