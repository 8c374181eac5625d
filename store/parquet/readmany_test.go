package parquet

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestReadManyAgreesWithRead(t *testing.T) {
	testenv.Long(t)
	s, r := newStore(t), rand.New(rand.NewPCG(3, 4))
	flushes(t, s, 1, 10)
	compactAll(t, s, 1)
	for i, b := range []*telemetry.Batch{fleet(1, 10, 11, 30, 400, t0+100e6), fleet(1, 11, 12, 5, 6, t0), fleet(1, 12, 13, 2, 5000, t0-4000e6)} { // several pages, repeats, late rows
		if _, err := s.Write(t.Context(), b); err != nil {
			t.Fatalf("batch %d: %v", i, err)
		}
	}
	total := 0
	for range 40 {
		q := store.Query{From: t0 + (r.Int64N(800)-200)*1e6, Limit: []int{1, 9, 300, 5000}[r.IntN(4)], Desc: r.IntN(2) == 0}
		q.To = q.From + r.Int64N(900e6)
		var queries []store.Query
		for range 1 + r.IntN(12) {
			q.Device, q.Sensor = fmt.Sprintf("sensor-%05d", r.IntN(1+r.IntN(32))), []string{"battery", "none", "pressure", "temperature"}[r.IntN(4)]
			q.Since = r.Int64N(2) * (t0 + 150e6)
			queries = append(queries, q)
		}
		got, err := s.ReadMany(t.Context(), 1, 13, queries)
		if err != nil {
			t.Fatal(err)
		}
		for i, q := range queries {
			want, _, err := s.Read(t.Context(), 1, 13, q)
			if total += len(want); err != nil || !samePoints(got[i], want) {
				t.Fatalf("%+v: got %d points, want %d: %v", q, len(got[i]), len(want), err)
			}
		}
	}
	if total < 1000 {
		t.Errorf("only %d points were compared", total)
	}
}

// BenchmarkReadMany reads one sensor of 128 devices from ten flushes of 1,000 devices, together and one by one.
func BenchmarkReadMany(b *testing.B) {
	s := newStore(b)
	for i := range uint64(10) {
		if _, err := s.Write(b.Context(), fleet(1, i, i+1, 1000, 10, t0+int64(i)*10e6)); err != nil {
			b.Fatal(err)
		}
	}
	var queries []store.Query
	for d := range 128 {
		queries = append(queries, store.Query{Device: fmt.Sprintf("sensor-%05d", d), Sensor: "temperature", From: t0, To: t0 + 200e6, Limit: 4096})
	}
	measure := func(name string, read func() error) {
		b.Run(name, func(b *testing.B) {
			began := cpuTime(b)
			for b.Loop() {
				if err := read(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(cpuTime(b)-began)/1e3/float64(b.N*len(queries)), "cpu-us/series")
		})
	}
	measure("together", func() error {
		_, err := s.ReadMany(b.Context(), 1, 10, queries)
		return err
	})
	measure("separately", func() (err error) {
		for i := 0; i < len(queries) && err == nil; i++ {
			_, _, err = s.Read(b.Context(), 1, 10, queries[i])
		}
		return err
	})
}
