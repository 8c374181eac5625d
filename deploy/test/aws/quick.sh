#!/usr/bin/env bash
# What can be said of deploy/terraform without an emulator. Only validate and test start the provider, whose every call
# is mocked.
set -euo pipefail
cd "$(dirname "$0")/../../terraform"

provider=$(../tools.sh terraform-provider-aws)
PATH=$(../tools.sh terraform):$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CHECKPOINT_DISABLE=1 TF_DATA_DIR=$work/data TF_CLI_CONFIG_FILE=$work/terraformrc AWS_EC2_METADATA_DISABLED=true

# An override needs no init, and spares every command the checksum of the provider's 1.3 GB.
printf 'provider_installation {\n  dev_overrides { "hashicorp/aws" = "%s" }\n}\n' \
	"$(dirname "$(find "${provider%/bin}/plugins" -name 'terraform-provider-aws*' | head -n 1)")" >"$TF_CLI_CONFIG_FILE"

terraform fmt -check -recursive -diff
terraform validate -json | jq -e '(.diagnostics[] | select(.summary | test("overrides") | not) | halt_error), .valid' >/dev/null
terraform test -no-color

for env in environments/*.tfvars; do ./deploy.sh validate "$env"; done

for env in environments/*.tfvars; do
	{ grep -v '^settings' "$env" && echo 'settings = { "store.local_retention" = "3d" }'; } >"$work/tiered.tfvars"
	./deploy.sh validate "$work/tiered.tfvars"
done

{ cat environments/staging.tfvars && echo 'external_database = { host = "db.example.net", cidrs = ["10.50.0.0/24"] }'; } >"$work/external.tfvars"
./deploy.sh validate "$work/external.tfvars"

# refused LINE WORDS: staging with this line is refused with these words.
refused() {
	{ grep -v "^${1%% *} " environments/staging.tfvars && echo "$1"; } >"$work/bad.tfvars"
	if ./deploy.sh validate "$work/bad.tfvars" >"$work/out" 2>&1 || ! tr '\n' ' ' <"$work/out" | grep -qF "$2"; then
		echo "$1: want a refusal with \"$2\", got: $(cat "$work/out")" >&2
		exit 1
	fi
}
refused 'zones = ["eu-west-1a", "eu-west-1a", "eu-west-1b"]' 'three different'
refused 'region = "us-east-1"' 'must be in the region'
refused 'cidr = "10.40.0.0/24"' '/16 to /20'
refused 'external_database = { host = "u:password@db", cidrs = ["10.50.0.0/24"] }' 'without user'
refused 'archive = { bucket = "b", kms_key = "arn:aws:kms:us-east-1:1:key/k" }' 'ARN of a key'
refused 'nodes_per_zone = 0' 'from 1 to 100'
refused 'balancer_addresses = 9' 'from 1 to 8'
refused 'instance_typ = "m7i.large"' '"instance_typ", which variables.tf does not declare'
refused 'settings = { "store.retension" = "30d" }' 'the closest is SLUICE_STORE_RETENTION'
refused 'settings = { "store.retention" = "5m" }' 'store.retention'
refused 'settings = { "alerts.webhook.secret" = "0123456789abcdef" }' 'has a secret'
refused 'settings = { "node.zone" = "a" }' 'identity or an address'
refused "settings = { \"archive.prefix\" = \"$(printf '%09000d' 0)\" }" '16 KiB'
echo "bad environments are refused"
