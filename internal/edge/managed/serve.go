package managed

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// The delays before an incomplete change is resumed, such as one that met a full disk.
const (
	retryFirst = 10 * time.Second
	retryLimit = time.Hour
)

// errReconnecting ends the work on a connection whose uplink settings have been replaced.
var errReconnecting = errors.New("the uplink settings have changed")

// Receive implements edge.Service.
func (m *Manager) Receive(p *edge.Packet, ack func()) bool {
	switch p.Topic {
	case manifest.TopicDesired:
		offer(m.desired, bytes.Clone(p.Payload))
	case manifest.TopicChunk:
		offer(m.chunks, bytes.Clone(p.Payload))
	default:
		return false
	}
	ack()
	return true
}

// session is the work of a Manager on one connection.
type session struct {
	*Manager
	link     edge.Link
	uplink   int    // Manager.uplinks when the connection began
	reported []byte // the latest report that the cluster has acknowledged
}

// Serve implements edge.Service. It never closes the connection, because telemetry must flow whatever happens to settings.
func (m *Manager) Serve(ctx context.Context, link edge.Link) error {
	s := session{Manager: m, link: link, uplink: m.setConnected(true)}
	defer m.setConnected(false)
	var (
		desired []byte
		delay   time.Duration
		again   <-chan time.Time
	)
	for {
		select {
		case <-ctx.Done():
			select {
			case <-m.desired: // it must not count as a message of the next connection
			default:
			}
			return nil
		case desired = <-m.desired:
			delay = 0
		case <-m.changed:
		case <-again:
		}
		if again = nil; desired == nil {
			continue
		}
		err := s.reconcile(ctx, desired)
		if err != nil && ctx.Err() == nil && !errors.Is(err, errReconnecting) && !errors.Is(err, errSuperseded) {
			m.logger.Warn("settings not synchronized, retrying", "err", err)
			delay = retry.Next(delay, retryFirst, retryLimit)
			again = time.After(delay)
		}
	}
}

func (m *Manager) setConnected(connected bool) (uplinks int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.connected = connected
	return m.uplinks
}

// locked runs a step under the lock and commits it, unless the connection is obsolete.
func (s *session) locked(ctx context.Context, step func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !s.open:
		return errClosed
	case s.uplink != s.uplinks:
		return errReconnecting
	}
	step()
	s.commit()
	return nil
}

// reconcile moves each part to its desired version. It reports after each step, because the next may be a long download.
func (s *session) reconcile(ctx context.Context, message []byte) error {
	var d manifest.Desired
	if err := json.Unmarshal(message, &d); err != nil {
		return fmt.Errorf("decode the desired settings: %w", err)
	}
	var due []manifest.Part
	if err := s.locked(ctx, func() { due = s.plan(d) }); err != nil {
		return err
	}
	err := s.report(ctx)
	for _, part := range due {
		if errors.Is(err, errReconnecting) || errors.Is(err, errSuperseded) {
			break
		}
		err = errors.Join(err, s.update(ctx, part, d.Digests[part]), s.report(ctx))
	}
	if err == nil {
		s.download = download{}
	}
	return err
}

// plan confirms that the cluster is reachable, forgets obsolete failures and returns the parts to update.
func (m *Manager) plan(d manifest.Desired) (due []manifest.Part) {
	m.damage = nil
	for _, h := range m.state.Histories {
		h[len(h)-1].Reconnect = false
	}
	for _, part := range manifest.Parts {
		digest, known := d.Digests[part]
		if d.Retry != m.state.Retry || known && (m.state.Failures[part].Digest != digest || m.running[part] == digest) {
			m.forgetFailure(part)
		}
		switch {
		case !known || m.state.Failures[part].State == manifest.RolledBack:
		case m.running[part] != digest || m.state.Histories[part].latest().Digest != digest:
			due = append(due, part)
		}
	}
	if d.Retry != m.state.Retry {
		m.state.Retry, m.state.BadModels = d.Retry, manifest.Failure{}
	}
	return due
}

// forgetFailure keeps the files of the failed version until the next attempt, which is likely to share some.
func (m *Manager) forgetFailure(part manifest.Part) {
	if f, ok := m.state.Failures[part]; ok {
		m.store.pinned[part] = f.Digest
		delete(m.state.Failures, part)
	}
}

// update fetches and tries a version. Its error asks for a retry; the outcome of the attempt is in the state.
func (s *session) update(ctx context.Context, part manifest.Part, digest string) error {
	files, err := readFiles(digest, func(digest string) (string, error) { return s.blob(ctx, digest) })
	if err != nil {
		return fmt.Errorf("fetch the %s: %w", partNames[part], err)
	}
	var outcome error
	err = s.locked(ctx, func() {
		delete(s.store.pinned, part)
		outcome = s.try(part, files)
	})
	if errors.Is(outcome, errStore) {
		return outcome
	}
	return err
}

// report sends the state if it has changed.
func (s *session) report(ctx context.Context) error {
	var r manifest.Report
	if err := s.locked(ctx, func() {
		r = manifest.Report{Digests: maps.Clone(s.running), Retry: s.state.Retry, Failures: maps.Clone(s.state.Failures)}
	}); err != nil {
		return err
	}
	delete(r.Digests, localFile)
	delete(r.Failures, localFile)
	payload, err := json.Marshal(r)
	if err != nil || bytes.Equal(payload, s.reported) {
		return err
	}
	if err := s.link.Publish(ctx, &edge.Packet{Topic: manifest.TopicReport, Payload: payload}); err != nil {
		return fmt.Errorf("report the settings: %w", err)
	}
	s.reported = payload
	return nil
}
