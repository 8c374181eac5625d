package compare

import (
	"context"
	"time"

	"github.com/sluice-iot/sluice/bench/patterns"
)

// patternLoads have the client counts of the Open MQTT Benchmark Suite's basic set.
func patternLoads() (out []load) {
	add := func(name, title string, window int, clean patterns.Pattern) {
		durable := clean
		durable.Durable = true
		out = append(out,
			load{name: name, title: title, window: window, pattern: &clean},
			load{name: name + "-durable", title: title + ", durable", window: window, pattern: &durable})
	}
	add("p2p", "point-to-point", 4, patterns.Pattern{Kind: patterns.PointToPoint, Publishers: 1000, Subscribers: 1000})
	add("fan-out", "fan-out", 16, patterns.Pattern{Kind: patterns.FanOut, Publishers: 1, Subscribers: 1000})
	add("fan-in", "fan-in", 4, patterns.Pattern{Kind: patterns.FanIn, Publishers: 1000, Subscribers: 5})
	return out
}

// measurePattern measures a load with subscribers. Its figures refer to deliveries.
func (t *turn) measurePattern(ctx context.Context, l load) (s Sample, err error) {
	var cpu time.Duration
	res, err := patterns.Run(ctx, patterns.Config{
		Pattern: *l.pattern, Window: l.window, Partitioned: t.server.noSharedSubscriptions,
		Addrs: t.server.addrs, Username: t.server.login.Username, Password: t.server.login.Password,
		Prefix: t.prefix + "-" + l.name,
		WarmUp: warmUp, Duration: t.cfg.Duration, Timeout: deliveryPatience,
		Around: func(measure func()) (err error) {
			cpu, err = t.watch(ctx, l, &s, measure)
			return err
		},
	})
	t.patternMessages += res.Acked
	if err != nil {
		return s, err
	}
	s.Rate = float64(res.Delivered) / res.Elapsed.Seconds()
	s.CPU = cpu.Seconds() * 1e6 / float64(max(res.Delivered, 1))
	s.P50, s.P99 = res.P50.Seconds()*1000, res.P99.Seconds()*1000
	return s, nil
}
