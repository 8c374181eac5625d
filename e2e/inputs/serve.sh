#!/usr/bin/env bash
# serve.sh BINARY node|brokers|database COMMAND...: runs a case that needs servers, and stops them.
# The working directory has cert.pem and key.pem, which the brokers use and trust.
# shellcheck source=/dev/null
. "$INPUTS/ops3/lib.sh"
case $2 in
node) cluster 2 0 ;;
database)
	database
	export DATABASE=$URL
	;;
brokers)
	must openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=repro-device -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem
	tls=("listen=127.0.0.1:$((PORT + 5))" cert=cert.pem key=key.pem client_ca=cert.pem client_auth=optional)
	SET="${tls[*]/#/--set mqtt.tls.} --set mqtt.websocket.listen=127.0.0.1:$((PORT + 6))" up 0
	up 1 2
	must sluice cluster init --shards 3 --replicas 3 --wait-for 3
	ready 0 1 2
	;;
esac
"${@:3}"
