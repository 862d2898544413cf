# Completes troupe and trouped in fish, with the words that `troupe __complete` prints.
function __troupe_complete
    set -l words
    for word in (commandline --current-process --tokenize --cut-at-cursor)
        set -l name (string match --regex --groups-only '^\$(\w+)$' -- $word)
        and set word "$$name"
        set --append words (string replace --regex '^~/' ~/ -- $word)
    end
    set -l last (commandline --current-token --cut-at-cursor)
    set -l plain (string unescape -- $last)
    set -l program (string replace --regex 'd$' '' -- $words[1])
    command --query $program; or return
    $program __complete $words "$plain" 2>/dev/null
    test $status = 10; and complete --do-complete "'' $last"
end
complete --command troupe --command trouped --erase
complete --command troupe --command trouped --no-files --arguments '(__troupe_complete)'
