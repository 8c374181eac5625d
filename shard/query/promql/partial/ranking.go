package partial

import (
	"cmp"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// ranking keeps the candidates of topk, bottomk and limitk. Labels decide between equal values, so that a panel shows the
// same devices at each refresh.
type ranking struct {
	table[shortlist]
	op parser.ItemType
	k  int

	candidates         int // in all cells
	series, labelBytes int // of the series that have been candidates
}

// shortlist has fewer than 2k candidates.
type shortlist struct {
	list    []candidate
	trimmed bool // the first k are sorted, so a new one must beat the last of them
}

type candidate struct {
	value  float64
	labels labels.Labels
}

// candidateBytes includes the spare capacity of a list.
const candidateBytes = 40

// compare puts the better candidate first, and NaN last.
func (r *ranking) compare(a, b candidate) int {
	order := 0
	switch r.op {
	case parser.TOPK:
		order = cmp.Compare(b.value, a.value)
	case parser.BOTTOMK:
		order = cmp.Compare(-b.value, -a.value)
	}
	if order != 0 {
		return order
	}
	return labels.Compare(a.labels, b.labels)
}

func (r *ranking) Add(s promql.Series) {
	kept := false
	for cell, v := range r.cellsOf(s) {
		c := candidate{v, s.Metric}
		if cell.trimmed && r.compare(c, cell.list[r.k-1]) >= 0 {
			continue
		}
		kept = true
		r.candidates++
		if cell.list = append(cell.list, c); len(cell.list) == 2*r.k {
			r.trim(cell)
		}
	}
	if kept {
		r.series++
		r.labelBytes += int(s.Metric.ByteSize())
	}
}

func (r *ranking) trim(cell *shortlist) {
	if len(cell.list) > r.k {
		slices.SortFunc(cell.list, r.compare)
		r.candidates -= len(cell.list) - r.k
		cell.list = slices.Delete(cell.list, r.k, len(cell.list))
		cell.trimmed = true
	}
}

func (r *ranking) Size() (bytes, samples int) {
	perSeries := seriesBytes + r.labelBytes/max(r.series, 1)
	return r.bytes + r.candidates*candidateBytes + min(r.series, r.candidates)*perSeries, r.candidates / 2
}

func (r *ranking) Encode(out *Frames) { out.addMatrix(r.Matrix()) }

func (r *ranking) Merge(in *wire.Reader) {
	s := ReadSeries(in)
	if in.Err() != nil || s.Floats[0].T < r.grid.Start || s.Floats[len(s.Floats)-1].T > r.grid.End {
		in.Fail()
		return
	}
	r.Add(s)
}

func (r *ranking) Matrix() (out promql.Matrix) {
	positions := map[string]int{}
	for _, g := range r.groups {
		for i := range g.cells {
			r.trim(&g.cells[i])
			for _, c := range g.cells[i].list {
				r.key = c.labels.Bytes(r.key)
				n, ok := positions[string(r.key)]
				if !ok {
					n = len(out)
					positions[string(r.key)] = n
					out = append(out, promql.Series{Metric: c.labels})
				}
				out[n].Floats = append(out[n].Floats, promql.FPoint{T: r.grid.time(g.first + i), F: c.value})
			}
		}
	}
	return out
}
