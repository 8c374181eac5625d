package faults

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// Shadows while the node that leads most is killed. Writers update them as fast as they are acknowledged, and send again
// through another node what is not. Each update has to have one version, and every subscriber has to get all versions in
// order, delta first: once if it stays connected, and with no repeats but those of QoS 1 if its own node dies.

const (
	shadowKills   = 3
	shadowThings  = 8 // so many that the node leads some
	shadowWriters = 2 // of a thing
	shadowPause   = 5 * time.Millisecond
	shadowArrive  = 60 * time.Second
)

// shadowThing is what is known of one shadow.
type shadowThing struct {
	name  string
	acked [shadowWriters]int // each is written by its writer, and read when that has ended
	views []*shadowView
}

func (t *shadowThing) topic() string { return "$aws/things/" + t.name + "/shadow/update" }

// shadowView is what a subscriber has got.
type shadowView struct {
	client  string
	durable bool // else it is clean, and on a node that stays

	mu     sync.Mutex
	events []uint64 // 2 x version for a delta, one more for accepted
	tokens map[uint64]string
	broken error
}

func killUnderShadows(ctx context.Context, r *Run) error {
	var addrs []string
	for _, n := range r.Cluster.Nodes() {
		addrs = append(addrs, n.MQTT)
	}
	swapping, stop := context.WithCancel(ctx)
	swaps := startRegistersOf(swapping, r.Cluster.Nodes(), r.cfg.Seed, swapShadow)
	var errs []error
	updates := 0
	for round := 0; round < shadowKills && errors.Join(errs...) == nil; round++ {
		n, err := r.shadowRound(ctx, addrs, round)
		updates, errs = updates+n, append(errs, err)
	}
	stop()
	swaps.done.Wait()
	var res Result
	if linearizable(swaps.ops, &res); !slices.ContainsFunc(swaps.ops, func(op Operation) bool { return op.Kind == OpSwap && op.Done }) {
		res.fail("C6", "no compare-and-set of a shadow took place")
	}
	for _, f := range res.Failures {
		errs = append(errs, errors.New("shadows: "+f))
	}
	r.note = fmt.Sprintf("%d updates, %d operations linearizable", updates, len(swaps.ops))
	return errors.Join(errs...)
}

// shadowRound is one kill, with shadows of its own.
func (r *Run) shadowRound(ctx context.Context, addrs []string, round int) (updates int, err error) {
	victim, err := r.busiest(ctx)
	if err != nil {
		return 0, err
	}
	var views, writers sync.WaitGroup
	watching, leave := context.WithCancel(ctx)
	defer views.Wait()
	defer leave()
	writing, stop := context.WithCancel(ctx)
	defer writers.Wait()
	defer stop()
	things := make([]*shadowThing, shadowThings)
	for i := range things {
		t := &shadowThing{name: fmt.Sprintf("lamp-%d-%d", round, i)}
		t.views = []*shadowView{{client: t.name, durable: true}, {client: "app-" + t.name, durable: true}, {client: "panel-" + t.name}}
		for k, at := range []int{i, i + 1, victim + 1 + i%(nodesCount-1)} {
			l, err := t.views[k].subscribe(ctx, addrs[at%nodesCount], t)
			if err != nil {
				return 0, err
			}
			views.Go(func() { t.views[k].watch(watching, l, addrs, at) })
		}
		things[i] = t
	}
	for i, t := range things {
		for w := range shadowWriters {
			writers.Go(func() { t.write(ctx, writing, addrs, w, i+w) })
		}
	}
	retry.Wait(ctx, time.Second+r.upTo(time.Second))
	if err := errors.Join(r.killOne(ctx, victim), r.ready(ctx)); err != nil {
		return 0, err
	}
	retry.Wait(ctx, time.Second)
	stop()
	writers.Wait()
	end := time.Now().Add(shadowArrive)
	for _, t := range things {
		n, problem := t.judge(ctx, r, end)
		updates, err = updates+n, errors.Join(err, problem)
	}
	leave()
	views.Wait()
	for _, t := range things {
		for _, v := range t.views {
			err = errors.Join(err, endSession(ctx, addrs[0], v.client))
		}
	}
	return updates, err
}

// write updates the shadow until writing ends and its last update is acknowledged.
func (t *shadowThing) write(ctx, writing context.Context, addrs []string, w, at int) {
	for again := false; ctx.Err() == nil; at++ {
		l, _, err := dialLink(ctx, addrs[at%len(addrs)], fmt.Sprintf("writer-%s-%d", t.name, w), true)
		for err == nil && (again || writing.Err() == nil) {
			seq := t.acked[w]
			err = l.publish(uint16(seq%60_000)+1, t.topic(), fmt.Sprintf(`{"state":{"desired":{"w%d":%d}},"clientToken":"%[1]d:%[2]d"}`, w, seq), again)
			if again = true; err != nil {
				break
			}
			if p, ok, _ := l.read(time.Now().Add(commandPatience)); !ok || p.Type != mqtt.Puback {
				break
			}
			t.acked[w], again = seq+1, false
			retry.Wait(writing, shadowPause)
		}
		if l != nil {
			l.close()
		}
		if !again && writing.Err() != nil {
			return
		}
		retry.Wait(ctx, commandPause)
	}
}

func (v *shadowView) subscribe(ctx context.Context, addr string, t *shadowThing) (*link, error) {
	l, _, err := dialLink(ctx, addr, v.client, !v.durable)
	if err != nil {
		return nil, err
	}
	for _, end := range []string{"/delta", "/accepted"} {
		err = errors.Join(err, l.subscribe(1, t.topic()+end))
		if p, ok, closed := l.read(time.Now().Add(linkMax)); err != nil || !ok || p.Type != mqtt.Suback || p.Refusal != 0 {
			l.close()
			return nil, errors.Join(fmt.Errorf("%s is not subscribed to %s before the fault: it got %+v", v.client, end, p), err, closed)
		}
	}
	v.tokens = map[uint64]string{}
	return l, nil
}

// watch notes what comes. A durable session goes on at the next node when its own is gone.
func (v *shadowView) watch(ctx context.Context, l *link, addrs []string, at int) {
	for ctx.Err() == nil {
		var err error
		for err == nil && ctx.Err() == nil {
			err = v.take(l)
		}
		l.close()
		if err != nil && !v.durable {
			v.fail(fmt.Errorf("its connection to a node that stays has ended: %w", err))
			return
		}
		for present := false; err != nil && ctx.Err() == nil; retry.Wait(ctx, commandPause) {
			at++
			if l, present, err = dialLink(ctx, addrs[at%len(addrs)], v.client, false); err == nil && !present {
				v.fail(errors.New("its session is gone"))
			}
		}
	}
}

func (v *shadowView) fail(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.broken = errors.Join(v.broken, err)
}

func (v *shadowView) take(l *link) error {
	p, ok, err := l.read(time.Now().Add(200 * time.Millisecond))
	if !ok || p.Type != mqtt.Publish {
		return err
	}
	var m struct {
		Version     uint64
		ClientToken string
	}
	if err := json.Unmarshal([]byte(p.Payload), &m); err != nil {
		v.fail(err)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	event := 2 * m.Version
	if strings.HasSuffix(p.Topic, "/accepted") {
		event++
	}
	first, known := v.tokens[event]
	switch {
	case !known:
		v.tokens[event], v.events = m.ClientToken, append(v.events, event)
	case first != m.ClientToken:
		v.broken = errors.Join(v.broken, fmt.Errorf("version %d is that of update %s and of %s", m.Version, first, m.ClientToken))
	case event%2 == 0 && !p.Dup: // accepted is also the answer to an update that is sent again
		v.broken = errors.Join(v.broken, fmt.Errorf("the delta of version %d came twice", m.Version))
	}
	return l.ack(p.ID)
}

// judge waits until the subscribers have all that was acknowledged, and returns how many updates that is.
func (t *shadowThing) judge(ctx context.Context, r *Run, end time.Time) (int, error) {
	updates := 0
	for _, n := range t.acked {
		updates += n
	}
	cl, err := r.Cluster.Nodes()[0].Client()
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	if s, err := cl.Shadow(ctx, client.ShadowID{Device: t.name}, false); err != nil || s.Version != uint64(updates) {
		return updates, errors.Join(fmt.Errorf("%s has version %d after %d updates", t.name, s.Version, updates), err)
	}
	for _, v := range t.views {
		for v.count() < 2*updates && time.Now().Before(end) && ctx.Err() == nil {
			retry.Wait(ctx, commandPause)
		}
		if err := v.judge(updates); err != nil {
			return updates, fmt.Errorf("subscriber %s: %w", v.client, err)
		}
	}
	return updates, nil
}

func (v *shadowView) count() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.events)
}

func (v *shadowView) judge(updates int) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	var next [shadowWriters]int
	for i, event := range v.events {
		if event != uint64(i+2) {
			return fmt.Errorf("message %d of version %d came in the place of message %d of version %d (0 is delta, 1 accepted)", event%2, event/2, i%2, i/2+1)
		}
		writer, seq, _ := strings.Cut(v.tokens[event], ":")
		w, err := strconv.Atoi(writer)
		if err != nil || w < 0 || w >= shadowWriters || seq != strconv.Itoa(next[w]) {
			return fmt.Errorf("version %d is that of update %q, the writers were at %v", event/2, v.tokens[event], next)
		}
		next[w] += int(event % 2)
	}
	if len(v.events) != 2*updates {
		return errors.Join(fmt.Errorf("%d of %d messages have come", len(v.events), 2*updates), v.broken)
	}
	return v.broken
}

// swapShadow performs an operation of a register on a named shadow, whose version is the tag.
func swapShadow(ctx context.Context, cl *client.Client, op *Operation, tag string) string {
	id := client.ShadowID{Device: fmt.Sprintf("register-%d", op.Register), Name: "register"}
	if op.Kind == OpRead {
		var state struct{ Desired map[string]string }
		s, err := cl.Shadow(ctx, id, false)
		if err == nil {
			err = json.Unmarshal(s.State, &state)
		}
		op.Unknown, op.Read = err != nil && !errors.Is(err, v1.ErrNotFound), state.Desired[registerKey]
		return strconv.FormatUint(s.Version, 10)
	}
	var when *uint64
	if version, err := strconv.ParseUint(tag, 10, 64); op.Kind == OpSwap && err == nil {
		when = &version
	}
	_, err := cl.UpdateShadow(ctx, id, fmt.Appendf(nil, `{"state":{"desired":{%q:%q}}}`, registerKey, op.Write), when)
	op.Done, op.Unknown = err == nil, err != nil && !errors.Is(err, v1.ErrPrecondition)
	return ""
}
