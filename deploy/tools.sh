#!/usr/bin/env bash
# Installs the tools that the targets of deploy/ need, pinned, and prints the directories to put in front of PATH:
#
#     PATH=$(deploy/tools.sh shellcheck):$PATH
#
# They are kept in SLUICE_TOOLS, by default ~/.cache/sluice/tools. What is there already is left alone.
set -euo pipefail

tools=${SLUICE_TOOLS:-${XDG_CACHE_HOME:-$HOME/.cache}/sluice/tools}
mkdir -p "$tools"
path=()

# once NAME COMMAND...: runs COMMAND with $dir as the place of this version of a tool, unless it has succeeded before.
once() {
	dir=$tools/$1-$(cksum <<<"${*:2}" | cut -d ' ' -f 1)
	path+=("$dir/bin")
	exec 8>"$dir.lock"
	flock 8
	if [ ! -e "$dir/.complete" ]; then
		echo "installing $1" >&2
		rm -rf "$dir"
		"${@:2}" >&2
		touch "$dir/.complete"
	fi
	exec 8>&-
}

# from_conda PACKAGE=VERSION...
from_conda() {
	command -v micromamba >/dev/null || { echo "micromamba is missing, which installs $*: https://mamba.readthedocs.io" >&2; exit 1; }
	micromamba create -y -q -p "$dir" -c conda-forge "$@"
}

# from_go PACKAGE@VERSION
from_go() { GOBIN=$dir/bin go install "$1"; }

# from_debian PACKAGE...: into the system, with sudo when not root.
from_debian() {
	local missing=() as=() package
	for package in "$@"; do
		dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || missing+=("$package")
	done
	[ ${#missing[@]} -gt 0 ] || return 0
	command -v apt-get >/dev/null || { echo "these come from Debian, and there is no apt-get: ${missing[*]}" >&2; exit 1; }
	[ "$(id -u)" = 0 ] || as=(sudo)
	echo "installing ${missing[*]}" >&2
	flock "$tools/apt.lock" "${as[@]}" apt-get update -qq >&2
	flock "$tools/apt.lock" "${as[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -o DPkg::Lock::Timeout=300 -y -qq --no-install-recommends "${missing[@]}" >/dev/null
}

# unpack_debian PACKAGE...: the programs of those packages that this Debian has. Installing them would start a service.
unpack_debian() (
	local as=() package
	command -v apt-get >/dev/null || { echo "these come from Debian, and there is no apt-get: $*" >&2; exit 1; }
	[ "$(id -u)" = 0 ] || as=(sudo)
	mkdir -p "$dir" && cd "$dir"
	flock "$tools/apt.lock" "${as[@]}" apt-get update -qq
	for package in "$@"; do
		[ -n "$(apt-cache madison "$package")" ] || continue
		apt-get download -qq -o APT::Sandbox::User=root "$package"
		dpkg-deb -x "$package"_*.deb .
		rm "$package"_*.deb
	done
	ln -s usr/bin bin
)

# libraries_of PACKAGE...: installs the libraries that they depend on, whose names vary between distributions.
libraries_of() {
	local libraries
	mapfile -t libraries < <(LC_ALL=C apt-cache depends --important "$@" | awk '$1 == "Depends:" && $2 ~ /^lib/ { print $2 }' | sort -u)
	from_debian "${libraries[@]}"
}

# from_module MODULE@VERSION FILE...: copies files of a Go module into $dir/share.
from_module() {
	local source
	source=$(cd / && go mod download -json "$1" | sed -n 's/.*"Dir": "\(.*\)",/\1/p')
	(cd "${source:?$1 cannot be downloaded}" && install -D -m 644 -t "$dir/share" "${@:2}")
}

# argocd MODULE@VERSION: the two parts of it that sync, and its resources. Its go.mod has replacements, which go install refuses.
argocd() {
	from_module "$1" go.mod manifests/crds/{application,appproject}-crd.yaml
	mkdir "$dir/src"
	(
		cd "$dir/src"
		sed -e 's/^module .*/module argocd/' -e '/=> \./d' ../share/go.mod >go.mod
		go mod edit -require "$1"
		cat >main.go <<-END
			package main
			import ("os"; controller "${1%@*}/cmd/argocd-application-controller/commands"; repo "${1%@*}/cmd/argocd-repo-server/commands")
			func main() {
				command := controller.NewCommand
				if os.Getenv("ARGOCD_BINARY_NAME") == "argocd-repo-server" { command = repo.NewCommand }
				if command().Execute() != nil { os.Exit(1) }
			}
		END
		go build -mod=mod -gcflags='all=-N -l -dwarf=false' -ldflags '-s -w' -o ../bin/argocd .
	)
}

# debian_root PACKAGE,...: the files of a Debian 12 machine as a tar archive, whose name the command debian-root prints.
debian_root() {
	mkdir -p "$dir/bin"
	mmdebstrap --quiet --variant=apt --include="$1" bookworm "$dir/root.tar"
	printf '#!/bin/sh\necho "%s"\n' "$dir/root.tar" >"$dir/bin/debian-root"
	chmod +x "$dir/bin/debian-root"
}

# from_go_module MODULE VERSION PACKAGE [FLAG...]: a program that go install refuses, or that is built with flags.
from_go_module() (
	mkdir -p "$dir/bin" && cd "$dir" && go mod init tool && go mod edit -require "$1@$2"
	CGO_ENABLED=0 go build -mod=mod -trimpath -ldflags='-s -w' "${@:4}" -o bin/ "$1/$3"
)

python_client=(python=3.13 pandas=3.0.6 pyarrow-core=24.0.0 libparquet urllib3=2.8.0)

for tool in "$@"; do
	case $tool in
	argocd)
		from_debian redis-server git
		once argocd argocd github.com/argoproj/argo-cd/v3@v3.2.11
		;;
	servicemonitor-crd) once servicemonitor-crd from_module github.com/prometheus-operator/prometheus-operator@v0.88.0 example/prometheus-operator-crd/monitoring.coreos.com_{servicemonitors,prometheusrules}.yaml ;;
	helm) once helm from_conda kubernetes-helm=4.2.0 ;;
	kubernetes) # 1.35 may refuse cgroup v1
		from_debian containerd runc containernetworking-plugins busybox-static iproute2 nftables &
		once kubernetes from_conda kubernetes-{server,client,node}=1.34.3 etcd=3.4.16 coredns=1.8.4
		wait $!
		;;
	jaeger) once jaeger from_go_module github.com/jaegertracing/jaeger v1.75.0 cmd/all-in-one -gcflags='all=-N -l -dwarf=false' ;; # conda-forge's 1.31 knows no OTLP
	shellcheck) from_debian shellcheck ;;
	scikit-learn) once scikit-learn from_conda "${python_client[@]}" scikit-learn=1.9.1 pandas-stubs=3.0.0.260204 pytest=9.1.1 hatchling=1.32.4 pip ;;
	skl2onnx) once skl2onnx from_conda "${python_client[@]}" scikit-learn=1.9.1 skl2onnx=1.20.0 onnxruntime=1.24.2 ;;
	python-lint) once python-lint from_conda ruff=0.16.9 mypy=2.3.0 ;;
	mkdocs) once mkdocs from_conda python=3.13 mkdocs=1.6.1 mkdocs-material=9.7.6 markdown-it-py=4.2.0 ;;
	actionlint) once actionlint from_conda --no-deps actionlint=1.7.12 ;;
	seaweedfs) once seaweedfs from_conda seaweedfs=4.18 ;;
	analysis) once analysis from_conda python=3.13 pyspark=4.1.2 openjdk=21 python-duckdb=1.5.1 duckdb-extension-httpfs=1.5.1 ;;
	gotestsum) once gotestsum from_go gotest.tools/gotestsum@v1.13.0 ;;
	golangci-lint) once golangci-lint from_go github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0 ;; # must be built with the Go that it checks
	nfpm) once nfpm from_go github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0 ;;
	cyclonedx-gomod) once cyclonedx-gomod from_go github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 ;;
	govulncheck) once govulncheck from_go golang.org/x/vuln/cmd/govulncheck@v1.11.0 ;;
	podman) from_debian iproute2 nftables && once podman from_conda podman=5.8.2 docker-compose=5.5.1 aardvark-dns ;;
	postgresql) from_debian postgresql ;;
	prometheus) once prometheus from_conda prometheus=2.34 ;;
	promtool) once promtool unpack_debian prometheus promtool ;; # with a Prometheus; conda-forge has only that
	nats-server) once nats-server unpack_debian nats-server && path+=("$dir/usr/sbin") ;;
	mosquitto) from_debian iproute2 libdlt2 libwrap0 && once mosquitto unpack_debian mosquitto && path+=("$dir/usr/sbin") ;;
	stock) # e2e/stock
		from_debian python3-paho-mqtt
		once stock unpack_debian haproxy mosquitto
		libraries_of haproxy mosquitto
		path+=("$dir/usr/sbin")
		;;
	sshd)
		from_debian openssh-client
		once sshd unpack_debian openssh-server
		libraries_of openssh-server
		path+=("$dir/usr/sbin")
		;;
	qemu) from_debian qemu-user-static ;;
	release-check) from_debian curl jq mosquitto-clients postgresql ;;
	jq) from_debian jq ;;
	mbedtls) once mbedtls from_conda mbedtls=3.6.3.1 ;; # Debian 12 has 2.28, whose connection IDs predate RFC 9146
	telegraf) once telegraf from_go_module github.com/influxdata/telegraf v1.37.2 cmd/telegraf -tags=custom,inputs.docker_log,processors.rename,outputs.loki ;;
	telegraf-pipeline) once telegraf-pipeline from_go_module github.com/influxdata/telegraf v1.37.2 cmd/telegraf -tags=custom,inputs.mqtt_consumer,parsers.json,outputs.postgresql ;;
	debian-root) from_debian mmdebstrap openssh-client && once debian-root debian_root systemd,systemd-sysv,dbus,rpm,sudo,openssh-server,make,git ;;
	terraform) once terraform from_conda terraform=1.15.5; from_debian jq ;;
	terraform-provider-aws) once terraform-provider-aws from_conda --no-deps terraform-provider-aws=6.46.0 ;;
	aws-emulator) once aws-emulator from_conda moto=5.1.22 flask flask-cors; from_debian iproute2 systemd postgresql e2fsprogs curl ;;
	awscli) once awscli from_conda awscli=2 ;;
	*) echo "deploy/tools.sh knows no tool $tool" >&2; exit 2 ;;
	esac
done
(IFS=:; echo "${path[*]:-$tools}")
