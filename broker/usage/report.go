package usage

import (
	"cmp"
	"slices"
	"strings"
)

// Rate is what a client or an address does per second.
type Rate struct {
	Client      string  `json:"client,omitempty"`
	Login       string  `json:"login,omitempty"`
	Gateway     string  `json:"gateway,omitempty"`
	Address     string  `json:"address,omitempty"`
	Messages    float64 `json:"messages,omitempty"`
	Readings    float64 `json:"readings,omitempty"`
	Bytes       float64 `json:"bytes,omitempty"`
	Connections float64 `json:"connections,omitempty"`
}

// Report is the measurement of a node. It travels as JSON, see broker/ingest/traffic/FORMAT.md.
type Report struct {
	Clients   []Rate `json:"clients,omitempty"`
	Addresses []Rate `json:"addresses,omitempty"` // only with Address, Login and Connections
}

func (r *Rate) measures() [4]float64 {
	return [...]float64{r.Messages, r.Readings, r.Bytes, r.Connections}
}

// Leading returns the rates that are among the n highest of any measure: the first of each measure, then the second of
// each, and so on.
func Leading(rates []Rate, n int) (out []Rate) {
	var orders [4][]*Rate
	for m := range orders {
		for i := range rates {
			if rates[i].measures()[m] > 0 {
				orders[m] = append(orders[m], &rates[i])
			}
		}
		slices.SortFunc(orders[m], func(a, b *Rate) int {
			return cmp.Or(cmp.Compare(b.measures()[m], a.measures()[m]), strings.Compare(a.Client, b.Client), strings.Compare(a.Address, b.Address))
		})
	}
	listed := map[*Rate]bool{}
	for rank := range min(n, len(rates)) {
		for _, order := range orders {
			if rank < len(order) && !listed[order[rank]] {
				listed[order[rank]] = true
				out = append(out, *order[rank])
			}
		}
	}
	return out
}

// Sum adds up the reports of several nodes, and keeps the leading n of each measure.
func Sum(reports []Report, n int) Report {
	clients, addresses := map[string]*Rate{}, map[string]*Rate{}
	for _, report := range reports {
		for _, r := range report.Clients {
			add(clients, r.Client, r)
		}
		for _, r := range report.Addresses {
			add(addresses, r.Address, r)
		}
	}
	return Report{Clients: Leading(values(clients), n), Addresses: Leading(values(addresses), n)}
}

func add(sums map[string]*Rate, key string, r Rate) {
	sum := sums[key]
	if sum == nil {
		sums[key] = &r
		return
	}
	sum.Login = cmp.Or(sum.Login, r.Login)
	sum.Gateway = cmp.Or(sum.Gateway, r.Gateway)
	sum.Messages += r.Messages
	sum.Readings += r.Readings
	sum.Bytes += r.Bytes
	sum.Connections += r.Connections
}
