package ageing

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/testing/simcluster"
)

const (
	day       = 24 * time.Hour
	retention = 30 * day
	// passTime lets the cleanup and the retention make a pass after a start.
	passTime = 70 * time.Second
)

// site is a cluster with its operator.
type site struct {
	*simcluster.Cluster
	t *testing.T
}

func run(t *testing.T, nodes int, scenario func(*site)) {
	configure := func(cfg *node.Config) {
		cfg.Store.Retention = retention
		cfg.Store.ScrubEvery = 12 * time.Hour
		cfg.WAL.ScrubEvery = 12 * time.Hour
	}
	simcluster.Run(t, simcluster.Config{Nodes: nodes, Shards: 2, Seed: 1, Configure: configure}, func(t *testing.T, c *simcluster.Cluster) {
		scenario(&site{c, t})
	})
}

func (s *site) ok(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("on day %d: %v", simcluster.Elapsed()/day, err)
	}
}

// ask repeats a use of the API until it succeeds.
func (s *site) ask(what string, f func(context.Context, *client.Client) error) {
	s.t.Helper()
	s.Must(fmt.Sprintf("%s on day %d", what, simcluster.Elapsed()/day), func() error { return s.Nodes()[0].Ask(f) })
}

func (s *site) stop() {
	var all sync.WaitGroup
	for _, n := range s.Nodes() {
		all.Go(n.Stop)
	}
	all.Wait()
}

func (s *site) start() {
	for _, n := range s.Nodes() {
		n.Start()
	}
	for _, n := range s.Nodes() {
		s.Must("the node is ready", n.Ready)
	}
}

// skip lets time pass while the nodes are stopped, and then gives their workers time for a pass.
func (s *site) skip(d time.Duration) {
	s.stop()
	time.Sleep(d)
	s.start()
	time.Sleep(passTime)
}

func (s *site) apply(kind, spec string) {
	s.t.Helper()
	s.ask("apply "+kind, func(ctx context.Context, cl *client.Client) error {
		setting := v1.Setting{SettingID: v1.SettingID{Kind: kind}, Spec: json.RawMessage(spec)}
		_, err := cl.Apply(ctx, v1.ApplyRequest{Confirm: true, Settings: []v1.Setting{setting}})
		return err
	})
}

// publish returns when all lines are acknowledged.
func (s *site) publish(lines ...string) {
	s.t.Helper()
	s.ask("publish", func(ctx context.Context, cl *client.Client) error {
		counts, err := cl.Publish(ctx, []byte(strings.Join(lines, "\n")), "")
		if err == nil && counts.Applied+counts.Duplicate != len(lines) {
			err = fmt.Errorf("%d lines were answered with %+v", len(lines), counts)
		}
		return err
	})
}

func message(device string, at time.Time, sensors string) string {
	return fmt.Sprintf(`{"device_id":%q,"timestamp":%q,"sensors":{%s}}`, device, at.UTC().Format(time.RFC3339), sensors)
}

func (s *site) request(method, path, body string) (string, error) {
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.Nodes()[0].URL()+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	response, err := s.HTTP().Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	}
	return string(text), err
}

func (s *site) dial(id string, clean bool) *simcluster.MQTT {
	s.t.Helper()
	var c *simcluster.MQTT
	s.Must("connect "+id, func() (err error) {
		c, err = s.Nodes()[0].DialMQTT(simcluster.Connect{Client: id, Clean: clean})
		return err
	})
	return c
}

// abandon leaves a persistent session behind.
func (s *site) abandon(id, filter string) {
	s.t.Helper()
	c := s.dial(id, false)
	s.ok(c.Subscribe(filter))
	_, err := c.Await(simcluster.Suback, time.Minute)
	s.ok(err)
	c.Disconnect()
}

func (s *site) devices() (ids []string) {
	s.t.Helper()
	s.ask("list the devices", func(ctx context.Context, cl *client.Client) error {
		ids = nil
		for d, err := range cl.Devices(ctx, "") {
			if err != nil {
				return err
			}
			ids = append(ids, d.ID)
		}
		return nil
	})
	return ids
}

func (s *site) usage() (usage v1.Usage) {
	s.t.Helper()
	s.ask("get the usage", func(ctx context.Context, cl *client.Client) (err error) {
		if usage, err = cl.Usage(ctx); err == nil && len(usage.Missing) > 0 {
			err = fmt.Errorf("%v did not answer", usage.Missing)
		}
		return err
	})
	return usage
}

// checkReplicas waits until all replicas of each shard have the same state at the same entry.
func (s *site) checkReplicas() {
	s.t.Helper()
	s.Must("the replicas are equal", func() error {
		nodes, err := s.Nodes()[0].Parts().Router.Status(s.t.Context(), true)
		if err != nil || len(nodes) != len(s.Nodes()) {
			return fmt.Errorf("%d nodes have answered: %w", len(nodes), err)
		}
		states := map[any]string{}
		for _, replicas := range nodes {
			for i := range replicas {
				r := &replicas[i]
				state := fmt.Sprint(r.Applied, r.Digest)
				if other, seen := states[r.Shard]; seen && other != state {
					return fmt.Errorf("shard %d has the entries and digests %s and %s", r.Shard, other, state)
				}
				states[r.Shard] = state
			}
		}
		return nil
	})
}
