package devices

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

const (
	// expiryInterval is the least time between two questions of a node. It grows with the shards, each of which answers.
	expiryInterval         = 2 * time.Second
	expiryIntervalPerShard = 20 * time.Millisecond
)

// endExpired closes this node's connections whose credentials have expired, until ctx ends. The node asks from its own position in
// time, so neither a change of leaders nor a partition makes it miss any.
func (e *Expeller) endExpired(ctx context.Context) {
	since := clock.Now().Add(-expelFor)
	for retry.Wait(ctx, max(expiryInterval, time.Duration(e.Login.Count())*expiryIntervalPerShard)) {
		now := clock.Now()
		if e.Login.Mode() != Off {
			expired, err := e.Login.expired(ctx, since, now)
			if err != nil {
				e.Logger.Debug("cannot ask for expired credentials", "err", err)
				continue
			}
			if len(expired) > 0 {
				e.end(expired)
			}
		}
		since = now.Add(-expelFor)
	}
}

func (r *Registry) expired(ctx context.Context, since, until time.Time) (all []credentials.Leaving, _ error) {
	ctx, cancel := context.WithTimeout(ctx, expelFor)
	defer cancel()
	parts, err := r.Shards.QueryAll(ctx, credentials.Kind, credentials.Expired(since.Unix(), until.Unix()))
	if err != nil {
		return nil, err
	}
	for _, part := range parts {
		var list []credentials.Leaving
		if err := json.Unmarshal(part, &list); err != nil {
			return nil, err
		}
		all = append(all, list...)
	}
	return all, nil
}

// untilExpiry limits a connection to the validity of a certificate that no account may have.
func untilExpiry(terms *broker.Terms, certificate *x509.Certificate) *broker.Terms {
	if terms == nil {
		terms = &broker.Terms{}
	}
	terms.Until = certificate.NotAfter
	return terms
}
