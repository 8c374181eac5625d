package connect

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// PublishTarget is where a command sends telemetry.
type PublishTarget struct {
	Cluster string   // its id; empty if only brokers were named
	Brokers []string // MQTT addresses
	// retention of the cluster's database; 0 if there is none, or only brokers were named.
	Retention time.Duration
	// relay sends over the API instead, with the user's token and CA; nil for MQTT.
	Relay publisher.Relay
}

// PublishTarget chooses between MQTT and the API. It is MQTT if brokers
// are named, or if the cluster is open to anonymous clients.
func (a APIFlags) PublishTarget(ctx context.Context, brokers []string) (to PublishTarget, err error) {
	if to.Brokers = brokers; len(brokers) > 0 {
		return to, nil
	}
	all, restricted := a, false
	err = a.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		to.Cluster, to.Retention = st.ClusterID, time.Duration(st.RetentionSeconds)*time.Second
		if to.Brokers, err = brokersOf(&st); err == nil {
			restricted = strings.HasPrefix(a.API, "https:") || restrictsClients(ctx, cl)
		}
		return err
	})
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Status == http.StatusForbidden {
		to.Brokers = all.hosts()       // with a relay, only their number counts
		to.Relay, err = all.relay(ctx) // a token that is limited to groups may not read the status
		return to, err
	}
	if err != nil || !restricted && probeBrokers(ctx, to.Brokers) == nil {
		return to, err
	}
	relay, refused := all.relay(ctx)
	if to.Relay = relay; refused == nil || !restricted {
		return to, nil
	}
	if err := probeBrokers(ctx, to.Brokers); err != nil {
		return to, fmt.Errorf("cannot publish over the API (%w) or over unauthenticated plaintext MQTT (%w): use a token with the role operator", refused, err)
	}
	return to, nil
}

// hosts returns the host and port of each address.
func (a APIFlags) hosts() (hosts []string) {
	for address := range strings.SplitSeq(a.API, ",") {
		if _, rest, found := strings.Cut(address, "://"); found {
			address = rest
		}
		host, _, _ := strings.Cut(address, "/")
		u := url.URL{Host: host[strings.LastIndexByte(host, '@')+1:]}
		hosts = append(hosts, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80")))
	}
	return hosts
}

// restrictsClients reports whether MQTT clients need a login or are subject to policies.
func restrictsClients(ctx context.Context, cl *client.Client) bool {
	if logins, err := cl.DeviceLogins(ctx); err == nil && logins.Mode != "off" {
		return true
	}
	policies, err := cl.Policies(ctx)
	return err == nil && len(policies) > 0
}

// probeBrokers returns nil if any of the brokers accepts an anonymous client without TLS.
func probeBrokers(ctx context.Context, brokers []string) (err error) {
	for _, broker := range brokers {
		if err = publisher.Probe(ctx, broker, "sluice-probe-"+rand.Text()); err == nil {
			break
		}
	}
	return err
}

// relay publishes through one address of --api, and through the next after an error. It fails unless one accepts publishes now.
func (a APIFlags) relay(ctx context.Context) (publisher.Relay, error) {
	nodes, err := a.Clients()
	if err != nil {
		return nil, err
	}
	var current atomic.Int64
	relay := func(ctx context.Context, name string, batch []publisher.Message) ([]publisher.Ack, error) {
		body := v1.PublishBatch{Client: name, Publishes: make([]v1.BatchPublish, len(batch))}
		for i, m := range batch {
			body.Publishes[i] = v1.BatchPublish{Topic: m.Topic, Payload: m.Payload, PacketID: m.PacketID, Dup: m.Dup}
		}
		at := current.Load()
		answer, err := nodes[at].PublishBatch(ctx, &body)
		if err != nil {
			current.CompareAndSwap(at, (at+1)%int64(len(nodes)))
			return nil, err
		}
		acks := make([]publisher.Ack, len(answer))
		for i, ack := range answer {
			acks[i] = publisher.Ack{Reason: ack.Code, Text: ack.Reason}
		}
		return acks, nil
	}
	var errs []error
	for range nodes {
		_, err := relay(ctx, "sluice-probe", nil)
		if err == nil {
			return relay, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}
