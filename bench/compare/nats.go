package compare

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	natsNodes = 3
	// natsStream is where the MQTT port puts every message of QoS 1 before it acknowledges it.
	natsStream = "$MQTT_msgs"
	// natsCatchUp bounds the wait for the replica that was not needed for a quorum.
	natsCatchUp = 30 * time.Second
)

// Without stream_replicas the number would be guessed from the routes.
const natsConfig = `server_name: n%d
listen: %q
http: %q
jetstream { store_dir: %q%s }
cluster { name: bench, listen: %q, advertise: %q, routes: [%s] }
mqtt { listen: %q, stream_replicas: 3 }
`

func nats(name, program string, fsync bool, rtt time.Duration) (*system, error) {
	path, err := findProgram(program, "install it for "+name+" with make bench-rivals or go install github.com/nats-io/nats-server/v2@v2.15.3, pass it with --nats-server, or omit it from --systems")
	if err != nil {
		return nil, err
	}
	s := &system{System: System{Name: name, Version: versionOf(path, "--version") + ", three nodes",
		AckMeans: "written on 2 of 3 nodes, not synced; dropped (no subscribers)", Checked: "count in the stream on all three nodes",
		promise: "every message is acknowledged, and counted once by each of three replicas"}}
	if fsync {
		s.AckMeans = "synced to the disks of 2 of 3 nodes; dropped (no subscribers)"
	}
	s.start = acrossZones(rtt, func(ctx context.Context, dir string, z *zones) (*server, error) {
		return startNATS(ctx, path, dir, fsync, z)
	})
	return s, nil
}

func startNATS(ctx context.Context, program, dir string, fsync bool, z *zones) (*server, error) {
	const client, monitor, route, mqtt, kinds = 0, 1, 2, 3, 4
	first, err := devcluster.FreePorts(kinds * natsNodes)
	if err != nil {
		return nil, err
	}
	at := func(kind, node int) string { return loopback(first + kind*natsNodes + node) }
	var advertised, routes, monitors, configs []string
	for i := range natsNodes {
		addr, err := z.advertise(at(route, i))
		if err != nil {
			return nil, err
		}
		advertised = append(advertised, addr)
		routes = append(routes, strconv.Quote("nats://"+addr))
	}
	sync := ""
	if fsync {
		sync = ", sync_interval: always"
	}
	s := &server{noSharedSubscriptions: true}
	for i := range natsNodes {
		data := filepath.Join(dir, "n"+strconv.Itoa(i))
		text := fmt.Appendf(nil, natsConfig, i, at(client, i), at(monitor, i), data, sync,
			at(route, i), advertised[i], strings.Join(routes, ", "), at(mqtt, i))
		if err := os.WriteFile(data+".conf", text, 0o600); err != nil {
			return nil, err
		}
		s.addrs, monitors, configs = append(s.addrs, at(mqtt, i)), append(monitors, at(monitor, i)), append(configs, data+".conf")
	}
	s.check = func(ctx context.Context, t *turn) report.Checks {
		for end := time.Now().Add(natsCatchUp); ; retry.Wait(ctx, poll) {
			if checks := checkNATS(ctx, monitors, t.tally.Acked+t.patternMessages, fsync); checks.Err() == nil || ctx.Err() != nil || time.Now().After(end) {
				return checks
			}
		}
	}
	return startProcesses(ctx, s, program, configs...)
}

// checkNATS asks every node about its own copy of the stream. A comparison with fewer copies or syncs than it says would be
// unfair, so these are checked as well.
func checkNATS(ctx context.Context, monitors []string, acked uint64, fsync bool) report.Checks {
	counted := report.Check{Name: "The stream has counted every acknowledged message once, on each node", Passed: true}
	fair := report.Check{Name: "The stream has three replicas in files, and syncs as stated", Passed: true}
	var counts []string
	for _, addr := range monitors {
		r, err := natsReplicaAt(ctx, addr)
		if err != nil {
			counted.Passed, counted.Detail = false, err.Error()
			return report.Checks{counted}
		}
		counts = append(counts, report.Count(r.State.Last))
		counted.Passed = counted.Passed && r.State.Last == acked
		if fair.Passed {
			fair.Passed = r.Config.Replicas == natsNodes && r.Config.Storage == "file" && r.syncAlways == fsync
			fair.Detail = fmt.Sprintf("%s: num_replicas %d, storage %s, sync_always %t", natsStream, r.Config.Replicas, r.Config.Storage, r.syncAlways)
		}
	}
	counted.Detail = fmt.Sprintf("%s acknowledged, last sequence numbers %s", report.Count(acked), strings.Join(counts, "; "))
	return report.Checks{counted, fair}
}

// natsReplica is a stream as the monitoring port of one node tells of it.
type natsReplica struct {
	Name   string `json:"name"`
	Config struct {
		Replicas int    `json:"num_replicas"`
		Storage  string `json:"storage"`
	} `json:"config"`
	State struct {
		Last uint64 `json:"last_seq"`
	} `json:"state"`
	syncAlways bool
}

func natsReplicaAt(ctx context.Context, addr string) (r natsReplica, err error) {
	ctx, cancel := context.WithTimeout(ctx, natsCatchUp)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/jsz?accounts=true&streams=true&config=true", nil)
	if err != nil {
		return r, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return r, err
	}
	defer func() { _ = res.Body.Close() }() // read to the end of what matters
	var jsz struct {
		Config struct {
			SyncAlways bool `json:"sync_always"`
		} `json:"config"`
		Accounts []struct {
			Streams []natsReplica `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := json.NewDecoder(res.Body).Decode(&jsz); err != nil {
		return r, fmt.Errorf("read the streams of %s: %w", addr, err)
	}
	for _, a := range jsz.Accounts {
		for _, r := range a.Streams {
			if r.Name == natsStream {
				r.syncAlways = jsz.Config.SyncAlways
				return r, nil
			}
		}
	}
	return r, fmt.Errorf("the node at %s has no replica of %s", addr, natsStream)
}
