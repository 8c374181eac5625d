package importer

import (
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Config says what to send, whereto and how.
type Config struct {
	Input datafile.Options // what is sent, and what is known of its form

	// Strict refuses an input of which columns would be left out, before anything is sent.
	Strict bool
	// KeepRepeats stores readings that equal an earlier one of the same sensor and time too, each a microsecond
	// later. Otherwise the cluster takes them for repeats.
	KeepRepeats bool
	// Notify lets imported readings cause notifications, as live readings do.
	Notify bool
	// Unpublished keeps the messages from MQTT subscribers, and so from bridges.
	Unpublished bool
	// Mappings converts the rows of an Input with Topics.
	Mappings *mapping.Mapper
	// ExpiredBefore is the time before which the store keeps no readings; zero if there is none. Older
	// readings are sent all the same, and counted in Counts.Expired.
	ExpiredBefore time.Time

	Brokers []string // host:port of nodes
	// Relay, if not nil, carries the publishes in place of MQTT connections to Brokers.
	Relay   publisher.Relay
	Cluster string // its id when known: a state file of another cluster is refused

	// Store is used to look the readings up before and after the import; nil disables verification.
	Store Store
	// Series lets typed value columns continue the series that a device already has; nil treats all series as new.
	Series SeriesLookup

	// State is the file with the position, "" for none: then an interrupted
	// import begins again at the first line.
	State string
	// Restart ignores what State says.
	Restart bool

	// InFlight is how many publishes may wait for their answer. Default 512.
	InFlight int
	// Connections is how many MQTT connections share the work. Default two per
	// broker. A resumed import keeps the first one's.
	Connections int
	// Batch is how many lines become one publish, an array. Default 1: a device's
	// own way. More saves the nodes' work per publish, and lets the nodes say
	// less precisely which line was refused. For CSV with times only.
	// With Unpublished, no subscriber sees the arrays, and the default is the maximum.
	Batch int

	// StartTimeout is how long the first connection may take. Default 10 s.
	StartTimeout time.Duration
	// DrainTimeout is how long Run waits for answers when ctx has ended. Default
	// 10 s.
	DrainTimeout time.Duration

	// Bad is told every line that is not stored as telemetry, in no strict order,
	// from Run's goroutine; may be nil.
	Bad func(line int64, reason string)
	// Understood is told how the input is read, before anything is sent; may be nil.
	Understood func(*datafile.File)
}

const (
	inFlightUsual     = 512
	inFlightMax       = 10_000 // far more than the nodes need to be busy
	connectionsMax    = 64
	batchMax          = 500 // half of unsavedMax, so that the next batch fills while one is under way
	startTimeoutUsual = 10 * time.Second
	drainTimeoutUsual = 10 * time.Second

	// unsavedMax messages per connection and stallMax keep repeats within a
	// device's window of 1,024 messages and 120 s, see doc.go.
	unsavedMax = 1000
	stallMax   = 60 * time.Second

	// batchBytesMax closes a batch before it could reach that limit.
	batchBytesMax = 128 << 10
)

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	var errs []error
	problem := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if c.Input.Path == "" {
		problem("no input: specify a file, or - for standard input")
	}
	if c.Input.Path == "-" && c.Input.Stdin == nil {
		problem("standard input is not set")
	}
	if len(c.Brokers) == 0 {
		problem("brokers is empty: specify at least one host:port")
	}
	if c.InFlight < 0 || c.InFlight > inFlightMax {
		problem("in-flight is %d: use 1 to %d", c.InFlight, inFlightMax)
	}
	if c.Connections < 0 || c.Connections > connectionsMax {
		problem("connections is %d: use 1 to %d", c.Connections, connectionsMax)
	}
	if c.Batch < 0 || c.Batch > batchMax {
		problem("invalid --batch %d: use 1 to %d", c.Batch, batchMax)
	}
	if c.Batch > 1 && c.Input.Time == datafile.NoTime {
		problem("--batch requires timestamps in the file: without them, duplicates cannot be detected after an interruption")
	}
	if c.Input.Topics && c.KeepRepeats {
		problem("--mapped cannot be combined with --keep-repeats")
	}
	if err := c.Input.Validate(); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (c *Config) defaults() {
	if c.InFlight == 0 {
		c.InFlight = inFlightUsual
	}
	if c.Connections == 0 {
		c.Connections = min(2*len(c.Brokers), connectionsMax)
	}
	if c.Batch == 0 && !c.Unpublished { // otherwise it depends on the input
		c.Batch = 1
	}
	if c.StartTimeout == 0 {
		c.StartTimeout = startTimeoutUsual
	}
	if c.DrainTimeout == 0 {
		c.DrainTimeout = drainTimeoutUsual
	}
}
