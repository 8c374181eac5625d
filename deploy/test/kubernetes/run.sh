#!/usr/bin/env bash
# run.sh quick | drill [STORE[/STEP]] | argocd: behind the targets of deploy/helm.mk.
set -euo pipefail
cd "$(dirname "$0")/../../.."
what=$1 only=${2:-} here=deploy/test/kubernetes

if ! deploy/test/require.sh "Helm installation in real pods" namespaces; then
	if [ "$what" = quick ]; then
		tools=$(deploy/tools.sh helm)
		PATH=$tools:$PATH go test -tags deploy -count 1 -run Chart ./$here
	fi
	[ "$what" = quick ] && [ -z "${CI:-}${SLUICE_NEED_KUBELETS:-}" ]
	exit
fi

work=$(mktemp -d "${SLUICE_WORK:-/var/tmp}/sluice-k8s.XXXXXX")
end() {
	local code=$?
	wait
	if [ $code = 0 ]; then
		rm -rf "$work"
	else
		rm -rf "$work"/*.tar "${work:?}"/bin "$work"/*/*/root
		echo "the logs of Kubernetes and of the pods are in $work" >&2
	fi
}
trap end EXIT

wanted=(helm kubernetes)
[ "$what" != argocd ] || wanted+=(argocd)
[ "$what" != drill ] || wanted+=(servicemonitor-crd)
deploy/tools.sh "${wanted[@]}" >"$work/path" & # downloads, while the rest is compiled
installing=$!

CGO_ENABLED=0 go build -trimpath -ldflags '-s -w' -o "$work/bin/sluice" ./cmd/sluice
go build -o "$work/bin/image" ./deploy/packages/image
go test -tags deploy -c -ldflags '-s -w' -o "$work/bin/test" ./$here
"$work/bin/image" -binary "$work/bin/sluice" -name localhost/sluice:new -out "$work/new.tar"
[ "$what" != drill ] || "$work/bin/image" -binary "$(bench/release.sh)" -name localhost/sluice:before -out "$work/before.tar"
wait $installing
PATH=$(cat "$work/path"):$PATH

# The process that holds the namespaces of a pod.
mkdir "$work/pause"
(
	cd "$work/pause"
	tar -C /bin -chf layer.tar busybox
	printf '{"architecture":"%s","os":"linux","config":{"Entrypoint":["/busybox","sleep","2147483647"]},"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
		"$(go env GOARCH)" "$(sha256sum <layer.tar | cut -c -64)" >config.json
	echo '[{"Config":"config.json","RepoTags":["localhost/pause:1"],"Layers":["layer.tar"]}]' >manifest.json
	tar -cf ../pause.tar ./*
)
IMAGES=$(echo "$work"/*.tar)
export IMAGES

# check NAME PATTERN: the tests that match, in a new cluster.
check() { (cd $here && ./cluster.sh "$work/$1" "$work/bin/test" -test.v -test.timeout 90m -test.run "$2"); }

case $what in
quick)
	(cd $here && "$work/bin/test" -test.run Chart) &
	chart=$!
	check quick Install
	wait $chart
	;;
drill)
	store=${only%%/*} step=${only#"$store"}
	export NODES="a b c a2" DNS_TTL=30
	[ "${store:-files}" != files ] || check files "Files$step"
	[ "${store:-database}" != database ] || GATES=PodTopologyLabelsAdmission=true check database "Database$step"
	[[ $store =~ ^(files|database|)$ ]] || { echo "ONLY is $only: use files or database, and /STEP if you like" >&2; exit 2; }
	;;
argocd) check argocd Argo ;;
esac
