package identity

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	renewalTopic   = "$aws/certificates/create-from-csr/json"
	renewalTimeout = time.Minute
	// A failed renewal is retried at growing intervals. An attempt costs about 1 KB.
	renewalRetryMin, renewalRetryMax = 5 * time.Second, 6 * time.Hour
)

// Renewer replaces the key and certificate after half of the certificate's lifetime, so that the other half remains
// for an outage. It implements edge.Service.
type Renewer struct {
	logger    *slog.Logger
	dir       string
	now       func() time.Time
	responses chan []byte
	bundles   chan []byte // the latest announcement of CAs
	problem   atomic.Pointer[string]
}

// NewRenewer returns a Renewer for the identity in dir.
func NewRenewer(logger *slog.Logger, dir string, now func() time.Time) *Renewer {
	return &Renewer{logger: logger, dir: dir, now: now, responses: make(chan []byte, 1), bundles: make(chan []byte, 1)}
}

// errRenewed makes the uplink reconnect. The cluster identifies a renewal by the certificate of its connection.
var errRenewed = errors.New("the certificate was renewed")

// Serve implements edge.Service.
func (r *Renewer) Serve(ctx context.Context, link edge.Link) error {
	if id, err := Load(r.dir); err == nil && id.rotating() {
		_ = link.Publish(ctx, &edge.Packet{Topic: edgeproto.TopicTrust}) // the next connection asks again
	}
	var delay, backoff time.Duration
	for r.pause(ctx, delay) {
		id, err := Load(r.dir)
		if err == nil {
			if delay = min(id.renewalTime().Sub(r.now()), time.Hour); delay > 0 {
				continue
			}
			if err = r.renew(ctx, link, id); err == nil {
				r.problem.Store(nil)
				return errRenewed
			}
		}
		if ctx.Err() == nil {
			r.logger.Error("cannot renew the certificate", "err", err)
			r.problem.Store(new("cannot renew the certificate: " + err.Error()))
		}
		backoff = retry.Next(backoff, renewalRetryMin, renewalRetryMax)
		delay = backoff
	}
	return nil
}

// renewalTime allows for the backdating of certificates, which is an hour at most, or the lifetime if that is shorter.
func (id *Identity) renewalTime() time.Time {
	validity := id.Leaf().NotAfter.Sub(id.Leaf().NotBefore)
	return id.Leaf().NotAfter.Add(-(validity - min(backdating, validity/2)) / 2)
}

const backdating = time.Hour

func (r *Renewer) renew(ctx context.Context, link edge.Link, id *Identity) error {
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	a, err := newApplication()
	if err != nil {
		return err
	}
	select {
	case <-r.responses: // to an earlier attempt
	default:
	}
	if err := link.Publish(ctx, &edge.Packet{Topic: renewalTopic, Payload: a.body()}); err != nil {
		return err
	}
	var answer response
	select {
	case payload := <-r.responses:
		if json.Unmarshal(payload, &answer) != nil || answer.Certificate == "" {
			return fmt.Errorf("%w: %s", edge.ErrRefused, answer.ErrorMessage)
		}
	case <-ctx.Done():
		return errors.New("the cluster did not respond")
	}
	expiry := id.Leaf().NotAfter
	id.Certificate, id.Key = answer.Certificate, a.Key
	if err := id.Save(r.dir); err != nil {
		return err
	}
	if !id.Leaf().NotAfter.After(expiry) {
		return errors.New("the new certificate expires no later than the old one: renew the cluster's CA")
	}
	r.logger.Info("renewed the certificate", "expires", id.Leaf().NotAfter)
	return nil
}

// Receive implements edge.Service.
func (r *Renewer) Receive(m *edge.Packet, ack func()) bool {
	if m.Topic == edgeproto.TopicTrust {
		select {
		case <-r.bundles: // outdated
		default:
		}
		r.bundles <- m.Payload
		ack()
		return true
	}
	if !strings.HasPrefix(m.Topic, renewalTopic+"/") {
		return false
	}
	select {
	case r.responses <- m.Payload:
	default:
	}
	ack()
	return true
}

// Problems returns the error of the last renewal, if it failed.
func (r *Renewer) Problems() []string {
	if problem := r.problem.Load(); problem != nil {
		return []string{*problem}
	}
	return nil
}
