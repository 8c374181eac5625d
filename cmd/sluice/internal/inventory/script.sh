#!/bin/sh
# Saves the lists that `sluice aws import DIR` reads: sh export.sh [DIR]
# It needs the aws tool with the right to read AWS IoT, and changes nothing there. After an interruption, run it again.
set -eu
dir=${1:-aws-fleet}
export AWS_PAGER= AWS_DEFAULT_OUTPUT=json
mkdir -p "$dir/list-thing-principals" "$dir/list-things-in-thing-group" "$dir/list-targets-for-policy" "$dir/get-policy"
cd "$dir"

# save FILE COMMAND... keeps what a command prints, unless an earlier run has it.
save='f=$1; shift; [ -s "$f" ] || { "$@" > "$f.part" && mv "$f.part" "$f"; }'
for list in things certificates policies thing-groups thing-types; do
	sh -c "$save" - "list-$list.json" aws iot "list-$list"
done

# each LIST COMMAND OPTION runs a command for every name on standard input, eight at a time.
each() { xargs -I{} -P 8 sh -c "$save" - "$1/{}.json" aws iot "$1" "$2" {} $3; }
names() { aws iot "$1" --query "$2" --output text | grep -v '^None$' || true; }
names list-policies 'policies[].[policyName]' | each get-policy --policy-name ''
names list-policies 'policies[].[policyName]' | each list-targets-for-policy --policy-name ''
names list-thing-groups 'thingGroups[].[groupName]' | each list-things-in-thing-group --thing-group-name --recursive
names list-things 'things[].[thingName]' | each list-thing-principals --thing-name ''
echo "done: sluice aws import $dir --dry-run"
