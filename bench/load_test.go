package bench

import (
	"bufio"
	"errors"
	"net"
	"os"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/mqtt"
)

// Both kinds of load are given no acknowledgement, and then lose their connection.
func TestLoadKeepsToItsWindow(t *testing.T) {
	for _, rate := range []float64{0, 100_000} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		const window = 4
		seen := make(chan []uint16, 1)
		go func() {
			var ids []uint16
			defer func() { seen <- ids }()
			nc, err := l.Accept()
			if err != nil {
				return
			}
			defer nc.Close()
			p := &Publisher{Conn: nc, Reader: bufio.NewReader(nc)}
			for wait := time.Minute; ; {
				got, err := p.packet(wait)
				if err != nil {
					return
				}
				if got.Type != mqtt.Publish {
					nc.Write([]byte{0x20, 2, 0, 0})
				} else if ids = append(ids, got.ID); len(ids) >= window {
					wait = 100 * time.Millisecond
				}
			}
		}()
		res, err := Run(t.Context(), Load{Addrs: []string{l.Addr().String()}, Connections: 1, Window: window, Rate: rate, Duration: time.Minute})
		if ids := <-seen; len(ids) != window || err == nil || res.Published != window || res.Acked != 0 {
			t.Errorf("rate %v: got packet ids %v, %+v and %v, want %d publishes and an error", rate, ids, res, err, window)
		}
	}
}

func TestLedgerFailsOnLossAndOnSurplus(t *testing.T) {
	for _, c := range []struct {
		tally  Tally
		ledger v1.LedgerCounts
		want   bool
	}{
		{Tally{10, 10}, v1.LedgerCounts{Applied: 10, Flushed: 4, Pending: 6, Duplicate: 3}, true},
		{Tally{12, 10}, v1.LedgerCounts{Applied: 11, Pending: 11}, true},
		{Tally{10, 10}, v1.LedgerCounts{Applied: 9, Pending: 9}, false},
		{Tally{10, 10}, v1.LedgerCounts{Applied: 11, Pending: 11}, false},
		{Tally{10, 10}, v1.LedgerCounts{Applied: 10, Flushed: 4, Pending: 5}, false},
		{Tally{11, 10}, v1.LedgerCounts{Applied: 10, Pending: 10, Quarantined: 1}, false},
		{Tally{}, v1.LedgerCounts{}, false},
	} {
		if got := c.tally.against(c.ledger); got.Passed != c.want {
			t.Errorf("%+v against %+v: got %+v, want %v", c.tally, c.ledger, got, c.want)
		}
	}
}

func TestReadingBackSeesEveryKindOfDifference(t *testing.T) {
	of := func(seqs ...uint64) sums {
		s := sums{}
		for _, seq := range seqs {
			s.add(seq, Epoch.Add(time.Duration(seq)*time.Millisecond))
		}
		return s
	}
	want := of(1, 2, 3)
	if err := want.differ(of(3, 2, 1)); err != nil {
		t.Errorf("the same: got %v", err)
	}
	for name, got := range map[string]sums{"lost": of(1, 2), "twice": of(1, 2, 3, 3), "one for another": of(1, 2, 2), "never sent": of(1, 2, 3, 5000), "nothing": of()} {
		if want.differ(got) == nil {
			t.Errorf("%s: no difference is seen", name)
		}
	}
}

func TestCPUOfAProcessGrowsWithItsWork(t *testing.T) {
	before, err := CPUOf(os.Getpid())
	for range 10_000 {
		appendMessage(nil, "d", 1)
	}
	after, errAfter := CPUOf(os.Getpid())
	if err = errors.Join(err, errAfter); err != nil || after <= before {
		t.Errorf("got %v, then %v, %v", before, after, err)
	}
}
