package main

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

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/obs"
)

type topCmd struct {
	apiFlag
	Interval time.Duration `default:"1s" help:"Time between two looks, at least 200ms."`
	Count    *int          `short:"n" placeholder:"N" help:"Print so many looks as plain text, 0: until Ctrl-C. Without a terminal the default is 1."`
	Devices  int           `default:"10" help:"How many of the hottest devices are printed, 0 to 100. A terminal shows as many as fit."`
	JSON     bool          `name:"json" help:"Print JSON, a line for each look: the answer of /api/v1/live."`
}

func (topCmd) Help() string {
	return "Rates and latencies are those of the last 10 s. Keys: " + topKeys + ". When its node dies, it asks another one."
}

const (
	topIntervalMin = 200 * time.Millisecond
	topAnswerMax   = 8 * time.Second // a node waits up to 3 s for peers that stand still
)

func (c *topCmd) Run(ctx context.Context) error {
	switch {
	case c.Interval < topIntervalMin:
		return fmt.Errorf("--interval is %v: every look asks all nodes, use %v or more", c.Interval, topIntervalMin)
	case c.Count != nil && *c.Count < 0:
		return fmt.Errorf("--count is %d: use 1 or more, or 0 to go on until Ctrl-C", *c.Count)
	case c.Devices < 0 || c.Devices > api.HotDevicesMax:
		return fmt.Errorf("--devices is %d: use 0 to %d", c.Devices, api.HotDevicesMax)
	}
	source := newLiveSource(c.apiFlag, c.Devices)
	screen := c.Count == nil && !c.JSON && columns(os.Stdout) > 0 && term.IsTerminal(int(os.Stdin.Fd()))
	if screen {
		source.devices = api.HotDevicesMax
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
func (c *topCmd) print(ctx context.Context, source *liveSource, live *api.Live) (failed error) {
	tick := time.NewTicker(c.Interval)
	defer tick.Stop()
	for n := 1; ; n++ {
		var err error
		if failed == nil && c.JSON {
			err = printLine(stdout, live)
		} else if failed == nil {
			_, err = fmt.Fprint(stdout, strings.Join(plainLive(live), "\n"), "\n\n")
		}
		if err != nil {
			return err
		}
		if c.Count == nil || n == *c.Count {
			return failed
		}
		if failed != nil {
			fmt.Fprintln(stderr, "sluice:", obs.OneLine(failed.Error()))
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
	flag    apiFlag
	devices int
	named   []string // by the user
	learned []string // from the cluster
	last    string   // that has answered
	cluster string
}

func newLiveSource(flag apiFlag, devices int) *liveSource {
	s := &liveSource{flag: flag, devices: devices}
	for one := range strings.SplitSeq(flag.API, ",") {
		s.named = append(s.named, strings.TrimSpace(one))
	}
	s.last = s.named[0]
	return s
}

// look returns the first answer, or why the node that was asked first gave none.
func (s *liveSource) look(ctx context.Context) (_ *api.Live, first error) {
	all := slices.Concat([]string{s.last}, s.named, s.learned)
	for i, address := range all {
		if slices.Index(all, address) < i {
			continue
		}
		live, err := s.ask(ctx, address)
		if err == nil {
			s.last, s.cluster = address, live.ClusterID
			s.learn(address, live)
			return live, nil
		}
		if first == nil {
			first = err
		}
	}
	return nil, first
}

func (s *liveSource) ask(ctx context.Context, address string) (*api.Live, error) {
	ctx, cancel := context.WithTimeout(ctx, topAnswerMax)
	defer cancel()
	flag := s.flag
	flag.API = address
	var live api.Live
	err := flag.with(func(cl *client.Client) (err error) {
		live, err = cl.Live(ctx, s.devices)
		return err
	})
	switch {
	case errors.Is(err, api.ErrNotFound):
		return nil, fmt.Errorf("this is no node, or one of an earlier version without live figures: name another with --api (%w)", err)
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("the node has not answered for %v: name another with --api", topAnswerMax)
	case err == nil && live.ClusterID != s.cluster && !slices.Contains(s.named, address):
		return nil, fmt.Errorf("%s belongs to another cluster now", address)
	}
	return &live, err
}

// learn takes the addresses of the other nodes, if this one was reached at the address that the cluster has for it.
// Otherwise there is a tunnel or a load balancer between, and the token would go to whoever has those addresses here.
func (s *liveSource) learn(address string, live *api.Live) {
	u, err := url.Parse(address)
	if err != nil {
		return
	}
	host := strings.Replace(u.Host, "localhost:", "127.0.0.1:", 1)
	if !slices.ContainsFunc(live.Nodes, func(n api.LiveNode) bool { return n.ID == live.Node && n.HTTP == host }) {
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
