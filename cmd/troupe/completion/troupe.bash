# Completes troupe and trouped in bash, with the words that `troupe __complete` prints.
_troupe() {
	local line=${COMP_LINE:0:COMP_POINT} words=("") piece found quoted
	# Bash splits words at = and : too, and leaves their quotes. Join and unquote them, without eval.
	for piece in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
		[[ $line == [[:space:]]* ]] && words+=("")
		line=${line#"${line%%[![:space:]]*}"}
		piece=${line:0:${#piece}}
		line=${line:${#piece}}
		case $piece in
		[\"\']*) piece=${piece//"${piece:0:1}"} quoted=1 ;;
		*) read piece <<< "${piece/#\~\//"$HOME"/}"; quoted= ;;
		esac
		[[ $piece =~ ^\$\{?([A-Za-z_][A-Za-z_0-9]*)\}?$ ]] && piece=${!BASH_REMATCH[1]-}
		words[-1]+=$piece
	done
	# Bash replaces only $2, the part of the last word after its last = or :.
	read piece <<< "$2"
	local kept=${words[-1]%"$piece"} program=${words[0]%d}
	COMPREPLY=()
	found=$("$program" __complete "${words[@]}" 2> /dev/null)
	(($? == 10)) && compopt -o default
	while IFS=$'\t' read -r found _; do
		printf -v piece %q "${found#"$kept"}"
		piece=${piece//\\,/,}
		# Within quotes, a backslash would become part of the word.
		[[ -z $found || ($quoted && $piece == *\\*) ]] || COMPREPLY+=("$piece")
	done <<< "$found"
	[[ ${COMPREPLY[0]-} != */ ]] || compopt -o nospace
}
complete -F _troupe troupe trouped
