package main

import (
	"bytes"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"
)

// digest summarizes the numbers of an answer, whatever their order and format.
type digest struct {
	Count int
	Sum   float64
}

func (d *digest) add(text string) error {
	v, err := strconv.ParseFloat(text, 64)
	d.Count, d.Sum = d.Count+1, d.Sum+v
	return err
}

func (d digest) agrees(other digest) bool {
	return d.Count > 0 && d.Count == other.Count && math.Abs(d.Sum-other.Sum) <= 1e-9*math.Abs(other.Sum)
}

// jsonField digests fields of Sluice's buckets.
func jsonField(names ...string) func([][]byte) (digest, error) {
	return func(pages [][]byte) (d digest, err error) {
		for _, page := range pages {
			var body struct{ Buckets []map[string]json.RawMessage }
			if err := json.Unmarshal(page, &body); err != nil {
				return d, err
			}
			for _, b := range body.Buckets {
				for _, name := range names {
					if err := d.add(string(b[name])); err != nil {
						return d, err
					}
				}
			}
		}
		return d, nil
	}
}

// samples digests the response to an instant or range query of the Prometheus API.
func samples(pages [][]byte) (d digest, err error) {
	var body struct {
		Data struct {
			Result []struct {
				Value  *[2]json.Number
				Values [][2]json.Number
			}
		}
	}
	if err := json.Unmarshal(pages[0], &body); err != nil {
		return d, err
	}
	for _, series := range body.Data.Result {
		if series.Value != nil {
			series.Values = append(series.Values, *series.Value)
		}
		for _, sample := range series.Values {
			if err := d.add(sample[1].String()); err != nil {
				return d, err
			}
		}
	}
	return d, nil
}

// csvColumn digests columns of CSV in which each page has a header.
func csvColumn(names ...string) func([][]byte) (digest, error) {
	return func(pages [][]byte) (d digest, err error) {
		for _, page := range pages {
			r := csv.NewReader(bytes.NewReader(page))
			header, err := r.Read()
			for err == nil {
				var row []string
				if row, err = r.Read(); err != nil {
					break
				}
				for _, name := range names {
					i := slices.Index(header, name)
					if i < 0 {
						return d, fmt.Errorf("no column %s in %v", name, header)
					}
					if err := d.add(row[i]); err != nil {
						return d, err
					}
				}
			}
			if err != io.EOF {
				return d, err
			}
		}
		return d, nil
	}
}

// parquetValues digests the column "value" of a Parquet file.
func parquetValues(pages [][]byte) (d digest, err error) {
	type row struct {
		Value float64 `parquet:"value,optional"`
	}
	rows, err := parquet.Read[row](bytes.NewReader(pages[0]), int64(len(pages[0])))
	for _, r := range rows {
		d.Count++
		d.Sum += r.Value
	}
	return d, err
}
