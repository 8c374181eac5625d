package model

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// The run has two consumers of the feed. One follows it during all actions, in pages so small that it falls behind the
// log. The other never commits, and replays the whole feed at each check.
const (
	feedKind         = "feed"
	followerName     = "follower"
	replayName       = "replay"
	followerPage     = 13
	followerPatience = 2 * time.Second
)

// follower is the state of the first consumer.
type follower struct {
	mu        sync.Mutex
	cursor    string
	pages     int
	delivered map[key]bool
	excused   map[key]bool // need not be delivered, because the log may have lost them
	// Since the last rewind: the delivered readings, and the latest value of sensor v, which a device sends in ascending order.
	once   map[key]bool
	latest map[string]float64

	rewinds    int
	resentUpTo float64 // lost readings up to this value may be sent again, out of order
	incomplete bool    // the database may have other readings than the feed
	mayDrop    bool    // rows were lost with an alarm, or a later rewind has returned to a history that was discarded
}

func newFollower() *follower {
	return &follower{delivered: map[key]bool{}, excused: map[key]bool{}, once: map[key]bool{}, latest: map[string]float64{}}
}

// hasFeed reports whether the run has consumers.
func (r *run) hasFeed() bool { return r.hasMarks() }

func createConsumers(ctx context.Context, cl *client.Client) error {
	return errors.Join(cl.CreateFeedConsumer(ctx, followerName, v1.FeedEarliest), cl.CreateFeedConsumer(ctx, replayName, v1.FeedEarliest))
}

// feedKey returns the key of a record, or false if the model does not follow its sensor.
func feedKey(x *v1.FeedRecord) (key, bool) {
	return markedKey(x.Device, int64(x.Time), x.Sensor, float64(x.Value), x.Text, string(x.Status)), !unmodelled(x.Sensor)
}

// followFeed reads one page. The feed may be unavailable for as long as an action lasts.
func (w *writer) followFeed(ctx context.Context) error {
	if !w.hasFeed() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, followerPatience)
	defer cancel()
	err := ask(ctx, w.anyNode(), func(ctx context.Context, cl *client.Client) error {
		_, err := w.nextPage(ctx, cl, followerPage)
		return err
	})
	if errors.As(err, new(permanent)) {
		return err
	}
	return nil
}

// nextPage reads and checks the follower's next page. A violation is a permanent error.
func (r *run) nextPage(ctx context.Context, cl *client.Client, limit int) (more bool, err error) {
	f := r.follower
	f.mu.Lock()
	defer f.mu.Unlock()
	page, err := cl.ReadFeed(ctx, followerName, client.FeedQuery{Cursor: f.cursor, Limit: limit})
	switch {
	case errors.Is(err, v1.ErrConflict) && f.rewinds > 0:
		f.restart()
		return true, nil
	case errors.Is(err, client.ErrFeedDropped) && f.mayDrop:
		r.model.each(readingKind, func(k key, _ values) { f.excused[k] = true })
		if f.cursor != "" {
			if err := cl.CommitFeed(ctx, followerName, f.cursor); err != nil {
				return true, err
			}
		}
		if _, err = cl.AcceptFeedLoss(ctx, followerName); err == nil {
			f.restart()
		}
		return true, err
	case errors.Is(err, v1.ErrConflict), errors.Is(err, v1.ErrNotFound), errors.Is(err, client.ErrFeedDropped):
		return false, permanent{err}
	case err != nil:
		return false, err
	}
	f.cursor = page.Cursor
	for i := range page.Records {
		if err := f.deliver(r.model, &page.Records[i]); err != nil {
			return false, permanent{err}
		}
	}
	if f.pages++; f.pages%3 == 0 {
		err = cl.CommitFeed(ctx, followerName, f.cursor)
	}
	return page.More, err
}

// restart continues from the committed position, which repeats records.
func (f *follower) restart() {
	f.cursor = ""
	clear(f.once)
	clear(f.latest)
}

func (f *follower) deliver(m *model, x *v1.FeedRecord) error {
	k, ok := feedKey(x)
	if !ok {
		return nil
	}
	if f.once[k] && !m.isCorrected(k) {
		return fmt.Errorf("the feed has delivered %v twice", k)
	}
	f.once[k], f.delivered[k] = true, true
	if v := float64(x.Value); x.Sensor == "v" && v > f.resentUpTo {
		if v < f.latest[x.Device] {
			return fmt.Errorf("the feed has delivered %v after the value %v", k, f.latest[x.Device])
		}
		f.latest[x.Device] = v
	}
	return nil
}

// rewind records a return to a checkpoint.
func (f *follower) rewind(m *model, to *checkpoint, latestValue int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m.each(readingKind, func(k key, _ values) { f.excused[k] = f.excused[k] || !to.state.get(k).is(present) || m.removed[k] })
	f.rewinds++
	f.resentUpTo, f.incomplete, f.mayDrop = float64(latestValue), true, f.mayDrop || f.rewinds > 1
	clear(f.once)
}

// lose records that an alarm has reported lost rows.
func (f *follower) lose() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.incomplete, f.mayDrop = true, true
}

// checkFollower reads to the end of the feed. Every acknowledged reading must have been delivered by then.
func (r *run) checkFollower(ctx context.Context, cl *client.Client) (err error) {
	for more := true; more; {
		if more, err = r.nextPage(ctx, cl, 10*followerPage); err != nil {
			return err
		}
	}
	var diffs Differences
	r.model.each(readingKind, func(k key, v values) {
		if f := r.follower; v.is(present) && !f.delivered[k] && !f.excused[k] {
			diffs = append(diffs, Difference{readingKind, "follower of the feed", k.String(), absent, present})
		}
	})
	if len(diffs) > 0 {
		return permanent{diffs}
	}
	return nil
}

// feedViews checks the follower, and returns the replayed feed if it has to equal the stored readings.
func (r *run) feedViews(ctx context.Context, cl *client.Client) ([]view, error) {
	if !r.hasFeed() {
		return nil, nil
	}
	if err := r.checkFollower(ctx, cl); err != nil || r.postgres && r.follower.incomplete {
		return nil, err
	}
	v := view{readingKind, "replay of the feed", observed{}}
	for page := (v1.FeedPage{More: true}); page.More; {
		var err error
		if page, err = cl.ReadFeed(ctx, replayName, client.FeedQuery{Cursor: page.Cursor, Limit: 500}); err != nil {
			return nil, fmt.Errorf("replay the feed: %w", err)
		}
		for i := range page.Records {
			if k, ok := feedKey(&page.Records[i]); ok {
				v.items.add(k, present)
			}
		}
	}
	return []view{v}, nil
}

// each calls do for the keys of a kind, with the model locked.
func (m *model) each(kind string, do func(key, values)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for k, v := range m.now {
		if k.kind == kind {
			do(k, v)
		}
	}
}

func (m *model) isCorrected(k key) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.corrected[k]
}
