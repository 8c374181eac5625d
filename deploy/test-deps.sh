#!/usr/bin/env bash
# Installs what the tests use beside Go: foreign MQTT clients, boto3, the aws tool, PostgreSQL, PgBouncer, SWUpdate, xz, tmux, Chromium, pandas,
# and the npm packages of the WebAssembly TimescaleDB, of MQTT.js, of the device SDKs of AWS, of DuckDB and for the console. What is
# there already is left alone. Tools that this machine has no means to install are reported, and their tests skip; in CI that is an error.
# With the argument "main", it installs only the tools of make test.
set -euo pipefail
cd "$(dirname "$0")/.."

can_install() {
	deploy/test/require.sh "installation of $1" "$2" && return
	[ -z "${CI:-}" ] || exit 1
	return 1
}

install_wanted() {
	[ ${#want[@]} -gt 0 ] || return 0
	can_install "${want[*]}" apt || return 0
	local as=()
	[ "$(id -u)" = 0 ] || as=(sudo)
	echo "installing ${want[*]}"
	"${as[@]}" apt-get update -qq
	if [[ " ${want[*]} " == *" swupdate "* ]] && [ -d /run/systemd/system ]; then
		# Tests start their own. The service of the package would offer to update this machine.
		"${as[@]}" systemctl mask swupdate.service swupdate.socket swupdate-progress.service swupdate-usb@.service
	fi
	if [[ " ${want[*]} " == *" prometheus-alertmanager "* ]] && [ -d /run/systemd/system ]; then
		"${as[@]}" systemctl mask prometheus-alertmanager.service # tests start their own
	fi
	"${as[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -o DPkg::Lock::Timeout=300 -y -qq --no-install-recommends "${want[@]}" >/dev/null
}

want=()
command -v postgres >/dev/null || ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || want+=(postgresql)

if [ "${1:-}" = main ]; then
	echo "make test installs, where missing:"
	echo "  PostgreSQL, with apt-get as root or through sudo: $([ ${#want[@]} -gt 0 ] && echo missing || echo found)"
	echo "  gotestsum, with go install, in ${SLUICE_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/sluice/tools}"
	deploy/tools.sh gotestsum >/dev/null &
	install_wanted
	wait $!
	exit
fi

command -v gcc >/dev/null || want+=(gcc libc6-dev) # for the race detector
command -v mosquitto_pub >/dev/null || want+=(mosquitto-clients)
/usr/bin/python3 -c 'import paho.mqtt.client' 2>/dev/null || want+=(python3-paho-mqtt)
/usr/bin/python3 -c 'import boto3' 2>/dev/null || want+=(python3-boto3)
/usr/bin/python3 -c 'import pymodbus, serial_asyncio' 2>/dev/null || want+=(python3-pymodbus python3-serial-asyncio)
[ -x /usr/bin/aws ] || want+=(awscli)
command -v coap-client-openssl >/dev/null || want+=(libcoap3-bin)
command -v kcat >/dev/null || want+=(kcat)
command -v tmux >/dev/null || want+=(tmux)
command -v tinyproxy >/dev/null || want+=(tinyproxy-bin)
command -v "${CONSOLE_CHROMIUM:-chromium}" >/dev/null || want+=(chromium fonts-liberation)
command -v xz >/dev/null || want+=(xz-utils)
command -v swupdate >/dev/null || want+=(swupdate)
command -v prometheus-alertmanager >/dev/null || want+=(prometheus-alertmanager)
command -v cpio >/dev/null || want+=(cpio)
command -v openssl >/dev/null || want+=(openssl)
command -v curl >/dev/null || want+=(curl)
command -v jq >/dev/null || want+=(jq)
command -v ip >/dev/null || want+=(iproute2)
[ -x /usr/sbin/pgbouncer ] || command -v pgbouncer >/dev/null || want+=(pgbouncer)
pandas=store/parquet/testdata/pandas/env
[ -d $pandas ] || command -v micromamba >/dev/null || python3 -c 'import ensurepip' 2>/dev/null || want+=(python3-venv)
install_wanted

if can_install "Prometheus and promtool" apt; then
	deploy/tools.sh promtool >/dev/null
fi

if ! command -v nats-server >/dev/null && can_install nats-server apt; then
	deploy/tools.sh nats-server >/dev/null
fi

if can_install sshd apt; then
	deploy/tools.sh sshd >/dev/null
fi

if can_install "the npm packages" nodejs; then
	deploy/test/npm-install.sh store/postgres/testdata/tsdb store/parquet/testdata/duckdb e2e/testdata/{clients,aws,console} internal/edge/opcua/testdata/server
fi

install_pandas() {
	local packages=(pandas==3.0.6 pyarrow==24.0.0)
	echo "installing pandas"
	if command -v micromamba >/dev/null; then
		micromamba create -y -q -p "$PWD/$pandas" -c conda-forge "${packages[@]}" >/dev/null
	else
		python3 -m venv $pandas && $pandas/bin/pip install -q --retries 1 "${packages[@]}"
	fi
}

if [ ! -d $pandas ] && ! install_pandas; then
	rm -rf $pandas # the test would mistake it for a complete installation
	deploy/test/missing.sh "installation of pandas" "needs micromamba with access to conda-forge, or pip with access to PyPI"
fi
