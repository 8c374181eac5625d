package million

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// NodeUsage is what the metrics of a node showed during a load test.
type NodeUsage struct {
	Cores      float64 `json:"busy_cores"` // mean while it was observed
	MemoryPeak int64   `json:"memory_peak_bytes"`
	Restarts   int     `json:"restarts"`

	last         nodeSample
	cpu, seconds float64
}

type nodeSample struct {
	at                   time.Time
	cpu, memory, started float64
}

const scrapeEvery = 5 * time.Second

// watchNodes returns the usage of the nodes that the addresses lead to, by their names, when ctx ends.
func watchNodes(ctx context.Context, apis []*client.Client) map[string]*NodeUsage {
	usage := map[string]*NodeUsage{}
	for ; ctx.Err() == nil; retry.Wait(ctx, scrapeEvery) {
		for _, api := range apis {
			scraping, cancel := context.WithTimeout(ctx, scrapeEvery)
			text, _ := api.Metrics(scraping) // a node that is down has no sample
			cancel()
			if node, sample := parseNodeSample(string(text)); node != "" {
				usage[node] = cmp.Or(usage[node], &NodeUsage{})
				usage[node].add(sample)
			}
		}
	}
	return usage
}

var nodeLabel = regexp.MustCompile(`[{,]node="([^"]+)"`)

func parseNodeSample(metrics string) (node string, s nodeSample) {
	s.at = time.Now()
	fields := map[string]*float64{
		"process_cpu_seconds_total":     &s.cpu,
		"process_resident_memory_bytes": &s.memory,
		"process_start_time_seconds":    &s.started,
	}
	for line := range strings.SplitSeq(metrics, "\n") {
		name, value, _ := strings.Cut(line, " ")
		if field := fields[name]; field != nil {
			*field, _ = strconv.ParseFloat(value, 64) // the node writes numbers
		} else if strings.HasPrefix(name, "sluice_node_info{") {
			if match := nodeLabel.FindStringSubmatch(line); match != nil {
				node = strings.Clone(match[1])
			}
		}
	}
	return node, s
}

func (u *NodeUsage) add(s nodeSample) {
	switch {
	case u.last.at.IsZero():
	case math.Abs(s.started-u.last.started) > 1: // the reported start time follows corrections of the clock
		u.Restarts++
	default:
		u.cpu += s.cpu - u.last.cpu
		u.seconds += s.at.Sub(u.last.at).Seconds()
		u.Cores = u.cpu / u.seconds
	}
	u.MemoryPeak = max(u.MemoryPeak, int64(s.memory))
	u.last = s
}
