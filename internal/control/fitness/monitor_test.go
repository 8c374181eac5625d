package fitness

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
)

// sickZone impairs the links of zone a, which no tie would blame.
func sickZone(delay func(bytes int) time.Duration) world {
	return world{delay: func(from, to, bytes int) time.Duration {
		if (from%3 == 0) != (to%3 == 0) {
			return delay(bytes)
		}
		return ms
	}}
}

func slowZone(d time.Duration) world { return sickZone(func(int) time.Duration { return d }) }

// onlyIf returns a delay under a condition, and a healthy one otherwise.
func onlyIf(condition bool, d time.Duration) time.Duration {
	if condition {
		return d
	}
	return ms
}

func slowDisk(node int) time.Duration { return onlyIf(node%3 == 0, 300*ms) }

func TestFaultIsFoundNamedAndForgiven(t *testing.T) {
	for name, f := range map[string]struct {
		world          world
		want, evidence string
	}{
		"slow":      {slowZone(200 * ms), "U..", "from n1 to n0 took 200ms"},
		"congested": {slowZone(5 * time.Second), "U..", "n0"},
		"slow disk": {world{sync: slowDisk}, "U..", "disk took 300ms"},
		"broken link": {
			world{delay: func(from, to, _ int) time.Duration { return onlyIf(from%3+to%3 == 1, lost) }},
			"fU.", "between n0 and n1 is broken",
		},
		"firewall in one direction": {
			world{delay: func(from, to, _ int) time.Duration { return onlyIf(from%3 == 1 && to%3 == 0, lost) }},
			"fU.", "between n0 and n1 is broken",
		},
		"flapping": {
			sickZone(func(int) time.Duration { return onlyIf((time.Now().Unix()+5)%10 < 3, lost) }),
			"U..", "n0 repeatedly stopped",
		},
		"brief stalls": {
			sickZone(func(int) time.Duration { return onlyIf(time.Now().Unix()%4 == 0, 900*ms) }),
			"U..", "n0 repeatedly stopped",
		},
	} {
		for _, perZone := range []int{1, 2} {
			t.Run(fmt.Sprint(name, 3*perZone), func(t *testing.T) {
				inCluster(t, 3*perZone, func(c *testCluster) {
					c.set(f.world)
					want := strings.Repeat(f.want, perZone)
					c.await(want, 18*time.Second) // a balancer takes ten more
					c.keep(want, 2*time.Minute)
					for _, n := range c.nodes {
						if got := n.Alarms(); len(got) != perZone || !strings.Contains(got[0].Text, f.evidence) {
							c.Errorf("%s has the alarms %v, want %q", n.self, got, f.evidence)
						}
					}
					c.set(world{})
					c.await(strings.Repeat("...", perZone), time.Minute)
				})
			})
		}
	}
}

// Dropped large packets stall only the links that carry some. Each of them reconnects in its own rhythm, and so alternates
// between slow and broken. The links of n4 stay healthy, so the other ends alternate between fit and following.
func TestChangingFollowersDoNotDelayTheVerdict(t *testing.T) {
	const cycle = 6 * time.Second
	delay := func(from, to, bytes int) time.Duration {
		if from%3 == 2 {
			from, to = to, from
		}
		if from%3 == 2 || to%3 != 2 || from == 4 {
			return ms
		}
		phase := time.Duration(time.Now().Add(time.Duration(from)*time.Second).UnixNano()) % cycle
		reconnected := phase < time.Second
		return onlyIf(bytes > 0 || !reconnected, lost)
	}
	inCluster(t, 6, func(c *testCluster) {
		c.set(world{delay: delay})
		time.Sleep(15 * time.Second)
		for range minute {
			for _, healthy := range []int{0, 1, 3, 4} {
				n := c.nodes[healthy]
				for i, m := range c.members {
					if got := n.Unfit(m.Peer); got != (i%3 == 2) {
						c.Fatalf("%s finds %s unfit: %t; grades are %s", n.self, m.ID, got, c.grades())
					}
				}
			}
			time.Sleep(interval)
		}
	})
}

func TestHarmlessOrGeneralConditionsGiveNoVerdict(t *testing.T) {
	noisy := func(median time.Duration) world {
		streams := map[int]*rand.Rand{} // one for each link and disk, so that scheduling does not change the draws
		draw := func(stream int) time.Duration {
			if streams[stream] == nil {
				streams[stream] = rand.New(rand.NewPCG(1, uint64(stream)))
			}
			return time.Duration(float64(median) * math.Exp(0.7*streams[stream].NormFloat64()))
		}
		return world{
			delay:     func(from, to, _ int) time.Duration { return draw(10*(from+1) + to) },
			sync:      draw,
			saturated: true,
		}
	}
	for name, w := range map[string]world{
		"distant zone":             slowZone(40 * ms),
		"dead zone":                slowZone(lost),
		"busy machine":             {delay: slowZone(200 * ms).delay, saturated: true},
		"all links are slow":       {delay: func(int, int, int) time.Duration { return 5 * time.Second }},
		"all links flap":           {delay: func(int, int, int) time.Duration { return onlyIf(time.Now().Unix()%10 < 3, lost) }},
		"all disks are slow":       {sync: func(int) time.Duration { return time.Second }},
		"one slow sync, then none": {sync: slowDisk, idleLog: true},
		"load":                     noisy(30 * ms),
		"overload":                 noisy(200 * ms),
		"severe overload":          noisy(time.Second),
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(c *testCluster) {
				c.set(w)
				c.keep("...", 10*time.Minute)
				c.set(world{saturated: w.saturated})
				c.keep("...", time.Minute)
			})
		})
	}
}

func TestRestartsAreNoFlapping(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		for range 5 {
			c.nodes[0].stop()
			c.set(slowZone(lost))
			c.keep("...", 5*time.Second)
			if alarms := c.nodes[1].Alarms(); len(alarms) > 0 {
				c.Fatalf("got %v, want no alarm", alarms)
			}
			c.nodes[0].start()
			c.set(world{})
			c.keep("...", 15*time.Second)
		}
	})
}

func TestEachRelapseDoublesTheRecoveryTime(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		episode := func(want time.Duration) {
			c.set(slowZone(200 * ms))
			c.await("U..", 10*time.Second)
			c.set(world{})
			if got := c.await("...", want+15*time.Second); got < want {
				c.Errorf("recovered after %v, want %v", got, want)
			}
		}
		episode(30 * time.Second)
		episode(time.Minute)
		episode(2 * time.Minute)
		time.Sleep(31 * time.Minute)
		episode(30 * time.Second)
	})
}

func TestNarrowLinkStaysUnfitWithoutTraffic(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		c.set(slowZone(200 * ms))
		c.await("U..", 10*time.Second)
		c.set(sickZone(func(bytes int) time.Duration { return time.Duration(bytes) * 8 * time.Microsecond })) // 1 Mbit/s
		c.keep("U..", 5*time.Minute)
	})
}

func TestUnfitNodeReturnsWhenAnotherStops(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		c.set(world{sync: slowDisk})
		c.await("U..", 15*time.Second)
		c.set(world{sync: slowDisk, delay: func(from, to, _ int) time.Duration { return onlyIf(from == 1 || to == 1, lost) }})
		c.await("...", 6*time.Second)
	})
}

func TestEarlierReleaseIsAReferenceButNoSuspect(t *testing.T) {
	for old, want := range []string{"...", "U.."} {
		inCluster(t, 3, func(c *testCluster) {
			c.nodes[old].stop()
			c.set(slowZone(200 * ms))
			time.Sleep(time.Minute)
			if got := grades(c.members, c.nodes[2].outcome.Load().verdict); got != want {
				c.Errorf("n%d is old: got %s, want %s", old, got, want)
			}
		})
	}
}

func TestClientsWithoutAnotherAddressAreRarelyDisconnected(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		c.set(world{sync: slowDisk, direct: true})
		c.await("U..", 15*time.Second)
		for _, step := range []struct {
			wait   time.Duration
			closed int
		}{{10 * time.Second, 0}, {3 * time.Second, 1000}, {10 * time.Minute, 3000}} {
			time.Sleep(step.wait)
			c.locked(func() {
				if got := c.nodes[0].closed; got != step.closed {
					c.Errorf("%v later: %d disconnects, want %d", step.wait, got, step.closed)
				}
			})
		}
	})
}

func TestClientsSpreadSlowlyIfEnabled(t *testing.T) {
	for name, want := range map[string]struct {
		world       world
		after       time.Duration
		least, most int // disconnects of one node
	}{
		"off":           {world{}, 10 * time.Minute, 0, 0},
		"first minute":  {world{spread: true}, time.Minute, 50, 80},
		"complete":      {world{spread: true}, 10 * time.Minute, 299, 334},
		"no balancer":   {world{spread: true, direct: true}, 10 * time.Minute, 1, 120},
		"node is unfit": {world{spread: true, sync: slowDisk}, 10 * time.Minute, 0, 0},
	} {
		inCluster(t, 3, func(c *testCluster) {
			c.locked(func() { c.nodes[0].clients = 0 })
			c.set(want.world)
			time.Sleep(want.after)
			c.locked(func() {
				if got := c.nodes[1].closed; got < want.least || got > want.most {
					c.Errorf("%s: %d disconnects, want %d to %d", name, got, want.least, want.most)
				}
			})
		})
	}
}

func TestConnectionsThatOpenAndStallAreNoticedAtBothEnds(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		c.set(sickZone(func(bytes int) time.Duration { return onlyIf(bytes > 0 || time.Now().Unix()%5 != 0, lost) }))
		time.Sleep(15 * time.Second)
		for range 60 {
			if !c.nodes[0].CutOff() || c.nodes[1].CutOff() || !c.nodes[1].Unfit("n0") {
				c.Fatalf("n0 is cut off: %t, n1: %t; alarms of n1: %v", c.nodes[0].CutOff(), c.nodes[1].CutOff(), c.nodes[1].Alarms())
			}
			time.Sleep(time.Second)
		}
	})
}

// stallingLinks loses all requests of zone a. A connection times out after five seconds, and its successor stalls at once.
func stallingLinks() world {
	began := time.Now()
	return sickZone(func(bytes int) time.Duration {
		reconnected := time.Since(began)%(5*time.Second+interval) >= 5*time.Second
		return onlyIf(bytes > 0 || !reconnected, lost)
	})
}

func TestOneStalledReconnectIsEnoughEvidence(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		time.Sleep(interval / 2) // the changes of the links fall between the rounds
		c.set(stallingLinks())
		time.Sleep(10 * time.Second)
		for range minute {
			if !c.nodes[0].CutOff() || c.nodes[1].CutOff() || !c.nodes[1].Unfit("n0") {
				c.Fatalf("n0 is cut off: %t, n1: %t; alarms of n1: %v", c.nodes[0].CutOff(), c.nodes[1].CutOff(), c.nodes[1].Alarms())
			}
			time.Sleep(interval)
		}
	})
}

// One passed check would restart a balancer's count of failures.
func TestNodeStaysCutOffUntilItHasItsVerdict(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		time.Sleep(interval / 2)
		c.set(stallingLinks())
		time.Sleep(25 * time.Second)
		c.set(world{})
		for c.grades() != "U.." {
			if !c.nodes[0].CutOff() {
				c.Fatalf("n0 is no longer cut off, and the grades are %s", c.grades())
			}
			time.Sleep(interval)
		}
		c.await("...", time.Minute)
		if c.nodes[0].CutOff() {
			c.Error("n0 is still cut off after its recovery")
		}
	})
}

func TestOutageThatEndsGraduallyIsNoStall(t *testing.T) {
	inCluster(t, 3, func(c *testCluster) {
		time.Sleep(interval / 2)
		c.set(slowZone(lost))
		c.keep("...", 10*time.Second)
		c.set(sickZone(func(bytes int) time.Duration { return onlyIf(bytes > 0, lost) }))
		c.keep("...", interval)
		c.set(world{})
		c.keep("...", time.Minute)
	})
}
