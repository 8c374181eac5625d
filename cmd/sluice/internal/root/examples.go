package root

import "github.com/sluice-iot/sluice/cmd/sluice/internal/cmdline"

// Examples end the help of common commands. TestExamplesParse checks them.
var Examples = cmdline.Examples{
	"dev": {
		`sluice dev`,
		`sluice dev --simulate 100`,
		`sluice dev --nodes 1 --data ./demo`,
	},
	"node": {
		`sluice node --config /etc/sluice/sluice.yaml`,
		`sluice node --config node.yaml --set mqtt.listen=127.0.0.1:1883`,
	},
	"apply": {
		`sluice apply -f settings --owner platform --prune --dry-run`,
		`sluice apply -f settings --owner platform --prune`,
	},
	"settings export": {
		`sluice settings export -o settings`,
		`sluice settings export rule dashboard`,
	},
	"config validate": {
		`sluice config validate /etc/sluice/sluice.yaml`,
	},
	"status": {
		`sluice status`,
		`sluice status --api https://n0.example.com:8080 --api-ca ca.pem --json`,
	},
	"cluster init": {
		`sluice cluster init --shards 24 --token-file admin.token`,
	},
	"model train": {
		`sluice model train pumps --group pumps --from 30d --to 2d`,
		`sluice model train reactor healthy.csv --output reactor.model`,
	},
	"model add": {
		`sluice model add wear.onnx --features load,vibration:mean:30 --outputs hours`,
	},
	"model try": {
		`sluice model try pumps --device pump-7 --from 2d`,
		`sluice model try reactor.model fault.csv`,
	},
	"model features": {
		`sluice model features --group pumps --features load,vibration:mean:30`,
	},
	"model assign": {
		`sluice model assign pumps --group pumps`,
		`sluice model assign pumps@2 --device pump-7`,
	},
	"drain": {
		`sluice drain n2`,
		`sluice drain n2 --cancel`,
	},
	"log level": {
		`sluice log level debug --for 10m`,
	},
	"query": {
		`sluice query pump-7 --from -1h`,
		`sluice query pump-7 --sensor temperature --sensor pressure --order desc`,
		`sluice query pump-7 --from 2026-01-01 --step 1d --tz Europe/Berlin --agg max`,
		`sluice query --where 'group = "pumps"' --from -1h --format csv`,
		`sluice query pump-7 --include text,bad --json`,
	},
	"promql": {
		`sluice promql 'avg by (site) (temperature)'`,
		`sluice promql 'topk(10, max_over_time(temperature[1d]))' --at 2026-03-01`,
		`sluice promql 'sum(power{group="pumps"})' --from -7d --step 1h --format csv`,
	},
	"forecast": {
		`sluice forecast pump-7 --sensor temperature --horizon 48h`,
		`sluice forecast tank-1 --sensor level --below 0`,
		`sluice forecast readings.csv --horizon 7d --step 1h --json`,
	},
	"feed read": {
		`sluice feed read billing --limit 10`,
		`sluice feed read billing --follow --commit >> readings.ndjson`,
	},
	"export": {
		`sluice export --from -30d --output month.parquet`,
		`sluice export --where 'attributes.site = "berlin"' --sensor temperature --attributes site,model > berlin.csv`,
	},
	"feed sink set": {
		`sluice feed sink set lake --kafka k1:9092,k2:9092 --topic readings`,
		`sluice feed sink set bus --nats n1:4222 --stream READINGS --subject readings --from now`,
	},
	"feed source set": {
		`sluice feed source set plant --kafka k1:9093 --topic telemetry --tls --sasl plain --user sluice --password-file password.txt`,
		`sluice feed source set edge --nats n1:4222 --stream EDGE --subject 'edge.*.data'`,
	},
	"simulate": {
		`sluice simulate --devices 100 --interval 1s --duration 5m`,
	},
	"trace": {
		`sluice trace pump-7 --from -10m`,
	},
	"alert list": {
		`sluice alert list --device pump-7 --from -7d`,
		`sluice alert list --follow`,
	},
	"anomalies maintenance": {
		`sluice anomalies maintenance pump-7 --for 2h`,
		`sluice anomalies maintenance pump-7 --clear`,
	},
	"anomalies range": {
		`sluice anomalies range temperature --min -40 --max 125`,
	},
	"detect": {
		`sluice detect readings.csv`,
		`sluice detect readings.csv --value temperature --range temperature=-40:125`,
	},
	"mapping set": {
		`sluice mapping set --ready zigbee2mqtt`,
	},
	"device list": {
		`sluice device list`,
		`sluice device list --where 'attributes.model = "x1" and last_seen < -1h'`,
	},
	"device show": {
		`sluice device show pump-7 --json`,
	},
	"device latest": {
		`sluice device latest pump-7 pump-8`,
		`sluice device latest --sensor temperature --sensor humidity --format csv`,
	},
	"device timeline": {
		`sluice device timeline pump-7 --sensor status --from -24h`,
	},
	"device attributes set": {
		`sluice device attributes set pump-7 site=oslo floor=2`,
		`sluice device attributes set pump-7 --remove floor`,
	},
	"shadow get": {
		`sluice shadow get lamp-1`,
	},
	"shadow update": {
		`sluice shadow update lamp-1 --desired '{"on":true}'`,
	},
	"command send": {
		`sluice command send lamp-1 '{"action":"reboot"}' --wait 10s`,
	},
	"firmware upload": {
		`sluice firmware upload lamp 1.2.0 lamp.bin --key release.key`,
	},
	"firmware rollout start": {
		`sluice firmware rollout start lamp 1.2.0 --stages 10,10%,all --watch 30m`,
	},
	"retained list": {
		`sluice retained list 'home/#'`,
	},
	"user logout": {
		`sluice user logout ann@example.net`,
	},
	"token create": {
		`sluice token create dashboard --role viewer --expires 30d`,
	},
	"policy test": {
		`sluice policy test lamp-1 publish home/lamp-1/state`,
	},
	"audit list": {
		`sluice audit list --since -7d`,
	},
	"backup create": {
		`sluice backup create /mnt/backups --key-file backup.key --keep 30d`,
	},
	"backup restore": {
		`sluice backup restore /mnt/backups --key-file backup.key --before -2h`,
	},
}
