# fish completion for sluice
function __sluice_complete
    set -l words (commandline -opc)
    set -l word (commandline -ct)
    set -l flag (string match -r -- '^--[^=]+=' "$word")
    set -l program (string replace -r -- '^~' $HOME $words[1])
    set -e words[1]
    set -l lines ($program __complete $words "$word" 2>/dev/null)
    if test "$lines[1]" = :files
        set lines (__fish_complete_path (string replace -r -- '^--[^=]+=' '' "$word"))
    end
    string join \n -- "$flag"$lines
end
complete -c sluice -f -a '(__sluice_complete)'
