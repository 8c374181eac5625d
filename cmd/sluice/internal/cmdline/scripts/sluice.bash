# bash completion for sluice
_sluice() {
	local words=() word line joined=
	# Bash splits words at "=", ":" and "@". Join them again.
	for word in "${COMP_WORDS[@]:1:COMP_CWORD}"; do
		if [[ ${#words[@]} -gt 0 && ($joined || $word =~ ^[=:@]+$) ]]; then
			words[${#words[@]} - 1]+=$word
		else
			words+=("$word")
		fi
		joined=
		[[ $word =~ ^[=:@]+$ ]] && joined=1
	done
	COMPREPLY=()
	while IFS= read -r line; do
		if [[ $line == :files ]]; then
			compopt -o default
		else
			COMPREPLY+=("${line%%$'\t'*}")
		fi
	done < <("${1/#\~/$HOME}" __complete "${words[@]}" 2>/dev/null)
}
complete -F _sluice sluice
