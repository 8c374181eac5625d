#compdef sluice
_sluice() {
	local -a lines
	lines=(${(f)"$(${~words[1]} __complete "${(@Q)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)"})
	compset -P 1 '--*='
	if [[ $lines[1] == :files ]]; then
		_files
	else
		lines=("${(@)lines/$'\t'/:}")
		_describe sluice lines
	fi
}
if [[ $funcstack[1] == _sluice ]]; then
	_sluice "$@"
else
	compdef _sluice sluice
fi
