#!/usr/bin/env bash
# Deploys an environment from environments/ on AWS. See docs/getting-started/aws.md.
#
#     deploy.sh validate ENV         check its variables and the configuration of its nodes, without AWS
#     deploy.sh plan ENV             show what would change; exit 2 if anything would
#     deploy.sh apply ENV            create or change it; replace instances one at a time
#     deploy.sh destroy ENV
#     deploy.sh sluice ENV ARG...    run a sluice command against it, as admin
#     deploy.sh terraform ENV ARG... run a terraform command with its state and variables
#
# ENV may also be the path of a .tfvars file. Environment variables:
#
#     BINARY        sluice binary for the nodes      SLUICE    sluice binary for this machine
#     YES=1         skip confirmation prompts        REPLACE   nodes to replace even if they are up to date, or "all"
#     WAIT          seconds to wait for the cluster  UNSAFE=1  replace nodes without checking cluster health
#     STATE_BUCKET  default: sluice-state-ACCOUNT-REGION, created if missing
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
BINARY=${BINARY:-$here/../../bin/dist/sluice-amd64}
SLUICE=${SLUICE:-$here/../../bin/sluice}
WAIT=${WAIT:-1200}
export CHECKPOINT_DISABLE=1 TF_IN_AUTOMATION=1 TF_INPUT=0 AWS_PAGER=

say() { echo "deploy: $*" >&2; }
fail() {
	say "$@"
	exit 1
}

need() {
	for tool in "$@"; do
		command -v "$tool" >/dev/null || fail "$tool is missing: see docs/getting-started/aws.md for what to install"
	done
}

rendered() { jq -r ".rendered.value.$1" "$work/rendered.json"; }
output() { jq -r "$@" "$work/outputs.json"; }
tf() { terraform -chdir="$here" "$@"; }

render() {
	local offline=(env TF_DATA_DIR="$work/offline" terraform -chdir="$here/offline") state=-state=$work/offline.tfstate
	"${offline[@]}" apply -auto-approve -no-color "$state" -var-file="$vars" >"$work/offline.log" || fail "$vars is not valid"
	# Terraform only warns of a mistyped name, and deploys the default.
	if grep -q 'Value for undeclared variable' "$work/offline.log"; then
		fail "$vars has $(tr '\n' ' ' <"$work/offline.log" | grep -o 'variable named "[^"]*"' | paste -sd , -), which variables.tf does not declare"
	fi
	"${offline[@]}" output -json "$state" >"$work/rendered.json"
}

validate() {
	local node
	rendered settings >"$work/settings.env"
	for node in $(rendered 'configs | keys[]'); do
		rendered "configs.$node" >"$work/$node.yaml"
		rendered "user_data.$node" | bash -n
		# shellcheck disable=SC2016 # for the inner shell, which has the node's variables and none of ours
		env -i SLUICE_CLUSTER_SECRET=stands-in-for-the-real-one bash -ac '. "$1"; "$2" config validate --file-only "$3"' - \
			"$work/settings.env" "$SLUICE" "$work/$node.yaml" >/dev/null || fail "$node would not start: correct settings in $vars"
	done
	say "$vars is valid, and so is the configuration of its $(rendered 'configs | length') nodes"
}

# open_state [create]
open_state() {
	local account bucket where=()
	need aws
	AWS_REGION=$(rendered region)
	export AWS_REGION AWS_DEFAULT_REGION=$AWS_REGION TF_DATA_DIR=${TF_DATA_DIR:-$here/.terraform/$(rendered name)-$AWS_REGION}
	account=$(aws sts get-caller-identity --query Account --output text) || fail "log in to AWS, or set AWS_PROFILE"
	case $(rendered account) in null | "$account") ;; *) fail "these credentials are for account $account, but $vars specifies $(rendered account)" ;; esac
	bucket=${STATE_BUCKET:-sluice-state-$account-$AWS_REGION}
	if ! aws s3api head-bucket --bucket "$bucket" --expected-bucket-owner "$account" >/dev/null 2>"$work/error"; then
		grep -q 404 "$work/error" || fail "state bucket $bucket: $(tr -d '\n' <"$work/error"); set STATE_BUCKET to use another"
		[ "${1:-}" = create ] || fail "nothing is deployed in $AWS_REGION of account $account: bucket $bucket not found"
		confirm "Create bucket $bucket for the Terraform state?"
		[ "$AWS_REGION" = us-east-1 ] || where=(--create-bucket-configuration "LocationConstraint=$AWS_REGION")
		aws s3api create-bucket --bucket "$bucket" ${where[@]+"${where[@]}"} >/dev/null
		aws s3api put-bucket-versioning --bucket "$bucket" --versioning-configuration Status=Enabled
	fi
	tf init -reconfigure -backend-config="bucket=$bucket" -backend-config="key=$(rendered name).tfstate" -backend-config="region=$AWS_REGION" >/dev/null
}

use_binary() {
	[ -f "$BINARY" ] || fail "binary $BINARY not found: make deploy builds it"
	case $(od -An -N20 -tx1 "$BINARY" | tr -d ' \n') in # the ELF header
	7f454c46*3e00) export TF_VAR_architecture=x86_64 ;;
	7f454c46*b700) export TF_VAR_architecture=arm64 ;;
	*) fail "$BINARY is not a Linux binary for amd64 or arm64" ;;
	esac
	cp "$BINARY" "$work/sluice" # a build may replace it before the last node is done
	export TF_VAR_binary=$work/sluice
}

confirm() {
	local answer
	[ "${YES:-}" != 1 ] || return 0
	[ -t 0 ] || fail "$1 Cannot prompt without a terminal: set YES=1 to confirm"
	read -rp "$1 [yes/no] " answer
	[ "$answer" = yes ] || fail "aborted, no further changes made"
}

# plan NODES [ARG...]: makes a plan that deletes nothing which has data or which devices know, but for the addresses of
# NODES, a regular expression.
plan() {
	local lost
	tf plan -var-file="$vars" -out="$work/plan" "${@:2}"
	tf show -json "$work/plan" >"$work/plan.json"
	lost=$(jq -r --arg allowed "$1" '[.resource_changes[]
		| select(.name == "location_of_readings" or (.type | test("^aws_(instance|ebs_volume|db_instance|s3_bucket|kms_key|secretsmanager_secret|lb)$")))
		| select((.change.actions | index("delete")) and (.address | test($allowed) | not)) | .address] | join(", ")' "$work/plan.json")
	[ -z "$lost" ] || fail "refused, because this would delete $lost. Revert the change, or deploy another environment and restore a backup there"
}

# connect: lets $SLUICE reach the cluster, once the first node has made the tokens.
connect() {
	local secret
	[ -z "${connected:-}" ] || return 0
	secret=$(aws secretsmanager get-secret-value --secret-id "$(output .secrets.value.access)" --query SecretString --output text) || return
	jq -r .ca <<<"$secret" >"$work/ca.pem"
	SLUICE_TOKEN=$(jq -r .SLUICE_HTTP_AUTH_ADMIN_TOKEN <<<"$secret")
	SLUICE_API=https://$(output .balancer.value)
	export SLUICE_TOKEN SLUICE_API SLUICE_API_CA=$work/ca.pem
	connected=1
}

# troubles [NODE]: prints why the cluster is not whole, leaving NODE aside. A replica that keeps up is a few entries behind.
troubles() {
	"$SLUICE" status --json >"$work/status.json" 2>"$work/error" || true # alarms are no reason to wait
	[ -s "$work/status.json" ] || { echo "no response: $(tr '\n' ' ' <"$work/error")" && return; }
	jq -r --arg aside "${1:-}" --argjson wanted "$(output -c '.nodes.value | keys')" '(.shards | length) as $shards | [
		(select($shards == 0) | "the cluster has not been created yet"),
		($wanted - [.nodes[].id, $aside] | .[] | "\(.) has not joined"),
		(.nodes[] | select(.id != $aside) |
			if .state != "alive" then "\(.id) is \(.state)"
			elif .lag == null then "\(.id) is not responding"
			elif .lag > 32 * $shards then "\(.id) is catching up"
			else empty end),
		(select(any(.shards[]; .leader == "")) | "shards have no leader"),
		(select(any(.shards[]; [.replicas[] | select(.node == $aside or .role != "nonvoter" and .incarnation > 0)] | length < 3))
			| "shards have fewer than three voting replicas"),
		(select($aside != "" and (.moves | length) > 0) | "replicas are moving")
	] | join(", ")' "$work/status.json" || echo "cannot parse the cluster status"
}

# await_cluster [NODE]: until the cluster is whole, NODE aside.
await_cluster() {
	local end=$((SECONDS + WAIT)) why last=
	[ "${UNSAFE:-}" != 1 ] || return 0
	while :; do
		if connect 2>"$work/error"; then why=$(troubles "$@"); else why="no tokens from the first node yet: $(tr -d '\n' <"$work/error")"; fi
		[ -n "$why" ] || return 0
		[ "$why" = "$last" ] || say "waiting: $why"
		last=$why
		[ $SECONDS -lt $end ] || break
		sleep 3
	done
	output '.nodes.value | to_entries[] | "  \(.key): aws ec2 get-console-output --latest --output text --instance-id \(.value.instance)"' >&2
	fail "timeout after $WAIT s, no other node will be changed: $why. The commands above show how the nodes booted. Correct the cause and deploy again; REPLACE=NODE gives a node a new instance"
}

# set_idle_timeouts: the interfaces of Nitro v6 instances forget an idle connection after 350 s. They get the timeout of the
# listeners in balancer.tf, for which aws_instance has no argument.
set_idle_timeouts() {
	local interface
	for interface in $(output '.nodes.value[].interface // empty'); do
		aws ec2 modify-network-interface-attribute --network-interface-id "$interface" --connection-tracking-specification TcpEstablishedTimeout=1800 >/dev/null ||
			say "cannot set the idle timeout of $interface: keep mqtt.tcp_keep_alive below 350 s"
	done
}

# replace NODE
replace() {
	await_cluster "$1"
	plan "^aws_instance.*\"$1\"" -replace="aws_instance.node[\"$1\"]" >/dev/null
	# Once more after the plan, which Terraform refuses if anybody has applied another one since.
	await_cluster "$1"
	say "replacing the instance of $1"
	tf apply "$work/plan" | sed -n '/^aws_.* complete/p'
	tf output -json >"$work/outputs.json"
	set_idle_timeouts
	await_cluster
}

# in_turn: the nodes to replace. One that is away comes first: nothing else may stop meanwhile.
in_turn() {
	local alive='[]'
	if connect 2>/dev/null; then alive=$("$SLUICE" status --json 2>/dev/null | jq -c '[.nodes[] | select(.state == "alive").id]') || true; fi
	# shellcheck disable=SC2016 # jq's variables
	output --argjson alive "${alive:-[]}" --arg named "${REPLACE:-}" '[$named | splits("[ ,]+")] as $named | .nodes.value | to_entries
		| map(select(.value.stale or any($named[] == ("all", .key); .)).key) | sort_by([IN($alive[]), (.[1:] | tonumber)])[]'
}

# remove NODE...: those that an interrupted run has evicted are no members any more. The load balancer may have led the
# command to a node that leaves, so a second and third try are due.
remove() {
	local members try
	connect
	for try in 1 2 3; do
		[ $try = 1 ] || sleep 15
		"$SLUICE" status --json >"$work/status.json" || true # alarms
		members=$(jq -er '$ARGS.positional - ($ARGS.positional - [.nodes[].id]) | join(" ")' --args "$@" <"$work/status.json") || continue
		[ -s "$work/status.json" ] || continue
		[ -n "$members" ] || return 0
		say "moving the replicas of $members to the other nodes"
		# shellcheck disable=SC2086 # several
		if "$SLUICE" nodes remove $members; then return 0; fi
	done
	fail "$* could not leave the cluster; no instance was changed. Correct the cause above and deploy again"
}

apply() {
	local node leaving turn named=${REPLACE:-}
	for node in ${named//,/ }; do
		rendered 'configs | keys[], "all"' | grep -qxF -- "$node" || fail "REPLACE lists $node, which is not a node in $vars"
	done
	tf output -json >"$work/outputs.json"
	# shellcheck disable=SC2016 # jq's variable
	leaving=$(output --argjson stay "$(rendered 'configs | keys')" '(.nodes.value // {} | keys) - $stay | join(" ")')
	plan "\\[\"(${leaving// /|})\"\\]"
	if [ "$(output '.database.value == "" and (.nodes.value | length) > 0')" = true ] &&
		jq -e 'any(.resource_changes[]; .type == "aws_db_instance")' "$work/plan.json" >/dev/null; then
		fail "refused, because $(rendered name) has its rows in the embedded store and cannot change to a database. Remove the database variable, or deploy another environment"
	fi
	confirm "Apply this${leaving:+, remove $leaving}, and replace stale instances one at a time?"
	# shellcheck disable=SC2086 # several
	[ -z "$leaving" ] || remove $leaving
	tf apply "$work/plan"
	tf output -json >"$work/outputs.json"
	set_idle_timeouts
	turn=$(in_turn)
	for node in $turn; do replace "$node"; done
	if [ "$(rendered initialize)" = false ]; then
		say "initialize is false: the nodes are waiting for a restore, unless already restored"
		return
	fi
	await_cluster
	[ "${UNSAFE:-}" = 1 ] || "$SLUICE" status || true
	say "$(rendered name) is deployed at $(output .balancer.value): MQTT on 8883, MQTT and the API on 443"
}

destroy() {
	[ "$(rendered protect)" = false ] || fail "$(rendered name) is protected: set protect = false in $vars and deploy first"
	open_state
	use_binary
	tf plan -destroy -var-file="$vars" -out="$work/plan"
	# Half of it would be gone before AWS refused the rest.
	tf show -json "$work/plan" | jq -e 'any(.resource_changes[]?; .change.before.enable_deletion_protection == true) | not' >/dev/null ||
		fail "$(rendered name) is still protected: deploy with protect = false first"
	confirm "Destroy $(rendered name) with all readings, its archive and its backups?"
	tf apply "$work/plan"
}

[ $# -ge 2 ] || fail "usage: deploy.sh validate|plan|apply|destroy|sluice|terraform ENV [ARG...]"
command=$1
case $2 in
*.tfvars) vars=$(cd "$(dirname "$2")" && pwd)/${2##*/} ;;
*) vars=$here/environments/$2.tfvars ;;
esac
[ -f "$vars" ] || fail "unknown environment \"$2\": use one of $(cd "$here/environments" && echo *.tfvars | sed 's/\.tfvars//g'), or add a file to environments/"
shift 2
need terraform jq "$SLUICE"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
render

case $command in
validate) validate ;;
plan)
	validate
	use_binary
	open_state create
	tf plan -var-file="$vars" -detailed-exitcode
	;;
apply)
	validate
	use_binary
	open_state create
	apply
	;;
destroy) destroy ;;
sluice)
	open_state
	tf output -json >"$work/outputs.json"
	output -e .secrets >/dev/null || fail "$(rendered name) is not deployed"
	connect
	"$SLUICE" "$@"
	;;
terraform)
	use_binary
	open_state
	for subcommand in plan apply import console; do export "TF_CLI_ARGS_$subcommand=-var-file='$vars'"; done
	TF_INPUT=1 tf "$@"
	;;
*) fail "unknown command $command: use validate, plan, apply, destroy, sluice or terraform" ;;
esac
