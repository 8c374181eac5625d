#!/usr/bin/env bash
# stand-in.sh SERVICE IMAGE: makes an image of that name from a program on this machine, so that compose.yaml runs without a
# registry. User, entry point and paths are those of the published image; docs/getting-started/install.md says what differs.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
chmod 755 "$root"
mkdir -p "$root"/{bin,etc}
install -d -m 1777 "$root/tmp"

# libraries FILE...
libraries() {
	{ ldd "$@" 2>/dev/null || true; } | awk '/^\t/ { for (i = 1; i <= NF; i++) if ($i ~ /^\//) print $i }' | sort -u |
		while read -r library; do install -D "$library" "$root$library"; done
}

# programs NAME...
programs() {
	local name
	for name in "$@"; do
		install "$(type -P "$name")" "$root/bin/$name"
		libraries "$(type -P "$name")"
	done
}

case $1 in
timescaledb)
	version=$(find /usr/lib/postgresql -path '*/bin/postgres' | sort -V | tail -n 1 | cut -d / -f 5)
	lib=/usr/lib/postgresql/$version
	files=("$lib"/bin/{postgres,initdb,pg_ctl,psql} "$lib"/lib/{plpgsql,dict_snowball}.so)
	cp -rL --parents "${files[@]}" "/usr/share/postgresql/$version" /usr/share/zoneinfo/{UTC,Etc} "$root"
	libraries "${files[@]}"
	programs sh cat chmod chown cut id mv od setpriv sync tee tr
	install "$here/testdata/postgres.sh" "$root/bin/entrypoint"
	printf 'root:x:0:0::/:/bin/sh\npostgres:x:70:70::/var/lib/postgresql:/bin/sh\n' >"$root/etc/passwd"
	printf 'root:x:0:\npostgres:x:70:\n' >"$root/etc/group"
	changes=('ENTRYPOINT ["/bin/entrypoint"]' "ENV PATH=/bin:$lib/bin" 'ENV PGDATA=/var/lib/postgresql/data' 'STOPSIGNAL SIGINT')
	;;
prometheus)
	programs prometheus
	install -d -o 65534 "$root/prometheus"
	changes=('USER 65534' 'ENTRYPOINT ["/bin/prometheus"]' 'CMD ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]')
	;;
logs)
	programs telegraf
	changes=('ENV PATH=/bin')
	;;
loki)
	CGO_ENABLED=0 go build -trimpath -o "$root/bin/receiver" "$here/testdata/receiver/main.go"
	changes=('USER 10001' 'ENTRYPOINT ["/bin/receiver"]')
	;;
*) echo "there is no stand-in for $1" >&2; exit 2 ;;
esac
tar -C "$root" -c . | podman import -q "${changes[@]/#/--change=}" - "$2" >/dev/null
