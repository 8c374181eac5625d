package importer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// ErrInterrupted says that ctx has ended an import before the end of its input.
var ErrInterrupted = errors.New("import was interrupted")

// Summary is what an import has done.
type Summary struct {
	Counts            // earlier runs included
	Earlier  Counts   // of earlier runs
	Ignored  []string // columns that hold text, not numbers, and sheets that are not read
	Doubtful int64    // times in an hour that came twice, with nothing that tells in which
	Contents Contents // of this run, if it is complete
	Resent   int64    // publishes sent again after a connection was lost
	Elapsed  time.Duration
	Complete bool
	Already  bool // an earlier run had completed it and nothing has come since

	Verified  *Verification // nil without Config.Store, or with VerifyErr
	VerifyErr error         // why the acknowledged readings could not be looked up
	Gaps      []Gap         // examples, if readings are missing
}

// Progress is how far a running import is.
type Progress struct {
	Counts            // of this run, of answered lines
	Bytes, Size int64 // of the file as it lies on the disk; Size 0 is not known
	InFlight    int   // publishes without an answer
	Waiting     error // why no node is connected, nil when one is
	Verifying   bool  // readings are being looked up in the store
}

// Importer sends one file.
type Importer struct {
	logger  *slog.Logger
	cfg     Config
	raw     atomic.Int64
	size    atomic.Int64
	flying  atomic.Int64
	lookup  atomic.Bool
	mu      sync.Mutex // over what follows
	counts  Counts     // live
	pubs    []*publisher.Publisher
	started bool
}

// New checks the configuration; nothing is opened yet.
func New(logger *slog.Logger, cfg Config) (*Importer, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg.defaults()
	return &Importer{logger: logger, cfg: cfg}, nil
}

// Progress may be called at any time.
func (im *Importer) Progress() Progress {
	im.mu.Lock()
	defer im.mu.Unlock()
	p := Progress{Counts: im.counts, Bytes: im.raw.Load(), Size: im.size.Load(), InFlight: int(im.flying.Load())}
	p.Verifying = im.lookup.Load()
	for i, pub := range im.pubs {
		err := pub.Err()
		if err == nil {
			p.Waiting = nil
			break
		}
		if i == 0 {
			p.Waiting = err
		}
	}
	return p
}

// run is the state of Run; it belongs to its goroutine.
type run struct {
	im       *Importer
	cfg      *Config
	src      *datafile.File
	maker    *maker
	existing *existingSeries // may be nil
	file     *stateFile
	state    state
	ledger   *ledger
	read     position // everything before it is in ledger or batches
	inside   bool     // the latest item is not the last one of its line
	batches  []batch  // per connection
	pubs     []*publisher.Publisher
	repeats  []int // per connection: messages that an earlier run may have sent
	flying   int
	answers  answers
	spare    []answer
	savedAt  position
	syncedAt time.Time

	inventory  *inventory    // nil without Config.Store
	before     *Verification // the lookup before the transfer; nil if there was none
	lookupTime time.Duration // of that lookup, which Summary.Elapsed omits
}

// batch is what waits to become one publish.
type batch struct {
	entry  *entry
	body   []byte // messages, separated by commas
	device string // of the first one
	mixed  bool
	last   int // offset of the last message in body
}

// Run imports. It may be called once. The summary holds beside an error too.
func (im *Importer) Run(ctx context.Context) (Summary, error) {
	im.mu.Lock()
	again := im.started
	im.started = true
	im.mu.Unlock()
	if again {
		return Summary{}, errors.New("import has already run")
	}
	began := time.Now()
	r := &run{im: im, cfg: &im.cfg, answers: answers{ready: make(chan struct{}, 1)}}
	defer r.close()
	sum := Summary{}
	done, err := r.open(ctx)
	if r.src != nil {
		sum.Ignored = r.src.LeftOut
	}
	if err != nil || done {
		sum.Counts, sum.Earlier, sum.Already, sum.Complete = r.state.Counts, r.state.Counts, done, done
		return sum, err
	}
	sum.Earlier = r.state.Counts
	err = r.start(ctx)
	if err == nil {
		if r.cfg.Understood != nil {
			r.cfg.Understood(r.src)
		}
		err = r.transfer(ctx)
	}
	if err == nil {
		sum.Doubtful, sum.Contents = r.maker.rows.Doubtful(), r.maker.seen
	}
	if r.ledger != nil {
		sum.Counts = r.ledger.counts
	}
	for _, p := range r.pubs {
		sum.Resent += p.Stats().Resent
	}
	sum.Elapsed, sum.Complete = time.Since(began)-r.lookupTime, err == nil
	if err == nil && r.inventory != nil {
		err = r.verify(ctx, &sum)
	}
	return sum, err
}

// open finds out what the input is and reads the state file; done says that
// there is nothing to do.
func (r *run) open(ctx context.Context) (done bool, err error) {
	var earlier *state
	if r.cfg.State != "" {
		if r.file, earlier, err = openState(r.cfg.State, r.cfg.Restart); err != nil {
			return false, err
		}
	}
	if err := r.understand(earlier); err != nil {
		return false, err
	}
	r.existing = newExistingSeries(ctx, r.cfg.Series, &r.src.Format)
	r.im.size.Store(r.src.Size())
	if earlier == nil {
		r.begin()
	} else {
		format := r.state.Format
		r.state = *earlier
		r.state.Version, r.state.Format = max(earlier.Version, formatVersion), format
	}
	verified := r.cfg.Store == nil || r.state.Unverified == nil
	if r.cfg.Store != nil {
		began := time.Now()
		if err := r.takeInventory(ctx); err != nil {
			return false, err
		}
		r.lookupTime = time.Since(began)
	}
	from := position{r.state.Line, r.state.Offset}
	if r.cfg.KeepRepeats { // times depend on the rows before
		from = position{}
	}
	rows, err := r.src.RowsFrom(from.line, from.offset)
	if err != nil {
		return false, err
	}
	r.maker = newMaker(ctx, r.cfg, r.src, rows)
	r.existing.continueIn(r.maker)
	if r.state.Version >= backfillVersion { // a repeat without a time is recognised only if its bytes are the same
		r.maker.backfill = backfillMember(r.cfg.Notify)
	}
	if r.cfg.KeepRepeats && r.state.Line > 0 {
		if err := r.maker.replay(r.state.Line); err != nil {
			return false, err
		}
	}
	if earlier != nil && earlier.Complete && verified && r.maker.ended() {
		return true, nil
	}
	r.state.Complete = false
	return false, nil
}

// understand finds out how the input is read and whether earlier belongs to it.
func (r *run) understand(earlier *state) (err error) {
	opt := r.cfg.Input
	switch { // the same for the whole file, whatever has come since
	case earlier == nil:
	case earlier.Format != nil:
		opt.Format, opt.Complete, opt.Fixed = *earlier.Format, true, false
	case strings.HasPrefix(earlier.Mapping, "ndjson"):
		opt.Kind, opt.Complete = datafile.KindMessages, true
	default:
		opt.Elder = earlier.Sensors
	}
	if r.src, err = datafile.Open(opt); err != nil {
		return err
	}
	if err := errors.Join(strict(r.cfg, r.src), checkMappings(r.cfg, r.src)); err != nil {
		return err
	}
	if r.cfg.Batch == 0 && r.src.Timed() {
		r.cfg.Batch = batchMax
	}
	now := state{Version: backfillVersion, Notify: r.cfg.Notify, Input: r.src.Name(), Cluster: r.cfg.Cluster, Format: &r.src.Format, Mapping: describe(&r.cfg.Input, r.src.Format.Kind, r.cfg.KeepRepeats)}
	headBytes := headBytesMax
	if earlier != nil {
		headBytes = min(earlier.HeadBytes, headBytesMax)
	}
	head, err := r.src.Head(headBytes)
	if err != nil {
		return err
	}
	now.HeadBytes, now.HeadSum = len(head), headSum(head)
	if earlier != nil {
		if err := earlier.matches(&now); err != nil {
			return fmt.Errorf("state file %s: %w: start over with --restart, or choose another with --state", r.cfg.State, err)
		}
	}
	r.state = now
	return nil
}

func headSum(head []byte) string {
	sum := sha256.Sum256(head)
	return hex.EncodeToString(sum[:16])
}

// headBytesMax of the beginning identify the input in the state file.
const headBytesMax = 4096

// begin prepares the state of a new import.
func (r *run) begin() {
	r.state.Client = newClient()
	for range r.cfg.Connections {
		r.state.PacketIDs = append(r.state.PacketIDs, 1)
	}
	r.state.Line, r.state.Offset, r.state.Counts = 0, 0, Counts{}
}

// start connects.
func (r *run) start(ctx context.Context) error {
	n := len(r.state.PacketIDs)
	r.ledger = newLedger(n)
	r.ledger.at = position{r.state.Line, r.state.Offset}
	r.ledger.counts = r.state.Counts
	copy(r.ledger.next, r.state.PacketIDs)
	r.read, r.savedAt = r.ledger.at, r.ledger.at
	r.batches, r.repeats = make([]batch, n), make([]int, n)
	if r.state.Line > 0 {
		for i := range r.repeats {
			r.repeats[i] = unsavedMax
		}
	}
	if err := r.store(true); err != nil { // before anything is sent under its client ids
		return err
	}
	for i := range n {
		at := i % len(r.cfg.Brokers)
		p, err := publisher.New(r.im.logger, publisher.Config{
			Brokers: append(append([]string{}, r.cfg.Brokers[at:]...), r.cfg.Brokers[:at]...), ClientID: fmt.Sprintf("%s-%d", r.state.Client, i),
			Window: r.cfg.InFlight, FirstPacketID: r.state.PacketIDs[i], BufferBytes: 64 << 10, Relay: r.cfg.Relay,
		})
		if err != nil {
			return err
		}
		r.pubs = append(r.pubs, p)
	}
	r.im.mu.Lock()
	r.im.pubs = r.pubs
	r.im.mu.Unlock()
	wait, cancel := context.WithTimeout(ctx, r.cfg.StartTimeout)
	defer cancel()
	if err := r.pubs[0].Connected(wait); err != nil {
		if ctx.Err() != nil {
			return fmt.Errorf("%w before it began", ErrInterrupted)
		}
		return fmt.Errorf("no node reachable within %v: %w: check --broker or --api, and that the cluster is running; omit --broker if it requires TLS or authentication", r.cfg.StartTimeout, r.pubs[0].Err())
	}
	return nil
}

func (r *run) close() {
	var wg sync.WaitGroup
	for _, p := range r.pubs {
		wg.Go(func() { _ = p.Close() }) // it has no error to give
	}
	wg.Wait()
	if r.file != nil {
		r.file.close()
	}
	if r.inventory != nil {
		r.inventory.sorter.Close()
	}
	if r.maker != nil {
		r.maker.rows.Close()
	}
	if r.src != nil {
		r.src.Close()
	}
}

// connOf is where a device's publishes go, in every run the same.
func (r *run) connOf(device string) int {
	h := fnv.New32a()
	_, _ = h.Write([]byte(device)) // never fails
	return int(h.Sum32() % uint32(len(r.pubs)))
}
