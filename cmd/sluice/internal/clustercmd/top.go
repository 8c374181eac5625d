package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// TopCmd is the command "sluice top".
type TopCmd struct {
	connect.APIFlags
	Interval time.Duration `default:"1s" help:"Refresh interval, at least 200ms."`
	Count    *int          `short:"n" placeholder:"N" help:"Print this many updates as plain text; 0 runs until Ctrl-C. Without a terminal the default is 1."`
	Devices  int           `default:"10" help:"Number of busiest devices to print, and of clients for each measure, 0 to 100. A terminal shows as many as fit."`
	By       string        `default:"any" enum:"any,messages,readings,bytes,connections" help:"Order of the clients: messages, readings, bytes or connections. With any, the leaders of all four come first."`
	JSON     bool          `name:"json" help:"Print the /api/v1/live response as JSON, one line per update."`
}

// Help returns the detailed help text.
func (TopCmd) Help() string {
	return "Rates and latencies cover the last 10 s. Keys: " + topKeys + ". If the queried node fails, top switches to another."
}

const (
	topIntervalMin = 200 * time.Millisecond
	topAnswerMax   = 8 * time.Second // a node waits up to 3 s for peers that stand still
)

// Run executes the command.
func (c *TopCmd) Run(ctx context.Context) error {
	switch {
	case c.Interval < topIntervalMin:
		return fmt.Errorf("invalid --interval %v: each refresh queries all nodes, use %v or more", c.Interval, topIntervalMin)
	case c.Count != nil && *c.Count < 0:
		return fmt.Errorf("invalid --count %d: use 1 or more, or 0 to run until Ctrl-C", *c.Count)
	case c.Devices < 0 || c.Devices > v1.HotDevicesMax:
		return fmt.Errorf("invalid --devices %d: use 0 to %d", c.Devices, v1.HotDevicesMax)
	}
	source := newLiveSource(c.APIFlags, c.Devices)
	source.clientsBy = c.By
	screen := c.Count == nil && !c.JSON && progress.Columns(os.Stdout) > 0 && term.IsTerminal(int(os.Stdin.Fd()))
	if screen {
		source.devices = v1.HotDevicesMax
	}
	first, err := source.look(ctx)
	switch {
	case ctx.Err() != nil:
		return nil
	case err != nil:
		return err
	case screen:
		return watchLive(ctx, source, first, c.Interval)
	}
	return c.print(ctx, source, first)
}

// print prints one look after the other. One that fails is a line on stderr, and the error if it is the last.
func (c *TopCmd) print(ctx context.Context, source *liveSource, live *v1.Live) (failed error) {
	tick := time.NewTicker(c.Interval)
	defer tick.Stop()
	for n := 1; ; n++ {
		var err error
		if failed == nil && c.JSON {
			err = output.JSONLine(output.Stdout, live)
		} else if failed == nil {
			_, err = fmt.Fprint(output.Stdout, strings.Join(plainLive(live), "\n"), "\n\n")
		}
		if err != nil {
			return err
		}
		if c.Count == nil || n == *c.Count {
			return failed
		}
		if failed != nil {
			fmt.Fprintln(output.Stderr, "sluice:", obs.OneLine(failed.Error()))
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
		if live, failed = source.look(ctx); ctx.Err() != nil {
			return nil
		}
	}
}

// liveSource asks one node for as long as it answers, and then the others.
type liveSource struct {
	flag    connect.APIFlags
	devices int
	named   []string // by the user
	learned []string // from the cluster
	last    string   // that has answered
	cluster string

	clientsBy string // see Live.ClientsBy
}

func newLiveSource(flag connect.APIFlags, devices int) *liveSource {
	s := &liveSource{flag: flag, devices: devices}
	for one := range strings.SplitSeq(flag.API, ",") {
		s.named = append(s.named, strings.TrimSpace(one))
	}
	s.last = s.named[0]
	return s
}

// look returns the first answer, or why the node that was asked first gave none.
func (s *liveSource) look(ctx context.Context) (_ *v1.Live, first error) {
	all := slices.Concat([]string{s.last}, s.named, s.learned)
	for i, address := range all {
		if slices.Index(all, address) < i {
			continue
		}
		live, err := s.ask(ctx, address)
		if err == nil {
			s.last, s.cluster = address, live.ClusterID
			s.learn(address, live)
			live.BusiestClients = live.ClientsBy(s.clientsBy)
			return live, nil
		}
		if first == nil {
			first = err
		}
	}
	return nil, first
}

func (s *liveSource) ask(ctx context.Context, address string) (*v1.Live, error) {
	ctx, cancel := context.WithTimeout(ctx, topAnswerMax)
	defer cancel()
	flag := s.flag.AtNode(address)
	var live v1.Live
	err := flag.With(func(cl *client.Client) (err error) {
		live, err = cl.Live(ctx, s.devices)
		return err
	})
	switch {
	case errors.Is(err, v1.ErrNotFound):
		return nil, fmt.Errorf("not a Sluice node: choose another with --api (%w)", err)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("no response from the node for %v: choose another with --api", topAnswerMax)
	case err == nil && live.ClusterID != s.cluster && !slices.Contains(s.named, address):
		return nil, fmt.Errorf("%s now belongs to another cluster", address)
	}
	return &live, err
}

// learn takes the addresses of the other nodes, if this one was reached at the address that the cluster has for it.
// Otherwise there is a tunnel or a load balancer between, and the token would go to whoever has those addresses here.
func (s *liveSource) learn(address string, live *v1.Live) {
	u, err := url.Parse(address)
	if err != nil {
		return
	}
	host := strings.Replace(u.Host, "localhost:", "127.0.0.1:", 1)
	if !slices.ContainsFunc(live.Nodes, func(n v1.LiveNode) bool { return n.ID == live.Node && n.HTTP == host }) {
		return
	}
	var answering, others []string
	for i := range live.Nodes {
		if u.Host = live.Nodes[i].HTTP; live.Nodes[i].Error == "" {
			answering = append(answering, u.String())
		} else if u.Host != "" {
			others = append(others, u.String())
		}
	}
	if len(live.Shards) > 0 { // a node that has started without a quorum knows only itself
		s.learned = slices.Concat(answering, others)
	}
}
