#!/bin/sh
# Adds tokens and closed.yaml to the .env of the current directory, so that programs on the host can read the tokens there.
set -eu
if grep -qs '^ADMIN_TOKEN=' .env; then
	echo ".env already has the tokens"
	exit 0
fi
random() { od -An -N16 -tx1 /dev/urandom | tr -d ' \n'; }
touch .env
chmod 600 .env
files=$(sed -n 's/^COMPOSE_FILE=//p' .env | tail -n 1)
cat >>.env <<END

COMPOSE_FILE=${files:-compose.yaml}:deploy/compose/closed.yaml
ADMIN_TOKEN=$(random)
VIEWER_TOKEN=$(random)
END
echo "the API tokens are in .env; if the cluster exists already, also run sluice cluster security close"
