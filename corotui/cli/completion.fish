# fish completion for corotui. Install it with `corotui completion fish > ~/.config/fish/completions/corotui.fish`.
function __corotui_complete
    set -l words (commandline -opc) (commandline -ct)
    for line in (command $words[1] __complete $words[2..-1] 2>/dev/null)
        switch $line
            case ':directory'
                __fish_complete_directories (commandline -ct)
            case ':file'
                __fish_complete_path (commandline -ct)
            case '*'
                echo $line
        end
    end
end
complete -c corotui -f -a '(__corotui_complete)'
