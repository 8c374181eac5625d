#!/usr/bin/env bash
# Behind make scan: known vulnerabilities in what cmd/sluice imports, or in the program BINARY. VULNDB is the URL or the directory
# of a database in the format of vuln.go.dev. Exit code 0: none; 3: some; 1: nothing was checked.
set -euo pipefail
cd "$(dirname "$0")/../.."

db=${VULNDB:-https://vuln.go.dev}
[[ $db == *://* ]] || db=file://$(realpath -m "$db")
days_max=${VULNDB_DAYS:-30}

unchecked() {
	echo "NOT SCANNED: $*" >&2
	exit 1
}

tools=$(deploy/tools.sh govulncheck) || unchecked "govulncheck cannot be installed"
PATH=$tools:$PATH
# The standard library that is judged is the one that is shipped.
GOTOOLCHAIN=go$(awk '$1 == "go" { print $2 }' go.mod)
export GOTOOLCHAIN GOOS=linux CGO_ENABLED=0 GOFLAGS='-trimpath -buildvcs=false'

# A database that is empty or old finds nothing, which would look like good news.
about=$(timeout 60 govulncheck -db "$db" -version 2>&1) || true
updated=$(sed -n 's/^DB updated: \([0-9-]*\).*/\1/p' <<<"$about")
[[ $updated == 2* ]] ||
	unchecked "the vulnerability database $db cannot be read. Without access to it, unpack a copy of https://vuln.go.dev/vulndb.zip and set VULNDB=DIRECTORY"
[ "$(date -d "$updated" +%s)" -ge "$(date -d "$days_max days ago" +%s)" ] ||
	unchecked "the vulnerability database $db was last updated on $updated, more than $days_max days ago: get a new copy, or set VULNDB_DAYS=N"
echo "database $db, updated $updated"

# By imports, not by calls: commands are run by reflection, which a call graph that begins at main does not follow.
what=(-scan package ./cmd/sluice)
[ -z "${BINARY:-}" ] || what=(-mode binary "$BINARY")
govulncheck -db "$db" "${what[@]}" || {
	[ $? = 3 ] || unchecked "govulncheck has failed, see above"
	echo "VULNERABLE: see docs/runbooks/advisory.md" >&2
	exit 3
}
