package modbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// Probe reads the first sensor's address once, and returns a table of its value in every type and byte order.
func Probe(ctx context.Context, cfg Config) ([][]string, error) {
	units, errs := cfg.compile()
	if len(errs) > 0 {
		return nil, errors.New(errs[0].Path[strings.LastIndexByte(errs[0].Path, '.')+1:] + " " + errs[0].Message)
	}
	l, err := newLine(cfg)
	if err != nil {
		return nil, err
	}
	defer l.close()
	p := units[0].points[0]
	var data []byte
	for q := (query{unit: units[0].id, table: p.table, address: p.address, count: 4}); q.count > 0; q.count /= 2 { // the following addresses may not exist
		if data, err = l.read(ctx, q); err == nil || errors.As(err, &openError{}) {
			break
		}
	}
	switch {
	case err == illegalAddress:
		return nil, fmt.Errorf("%w; %s", err, p.addressHint())
	case err != nil:
		return nil, errors.New(l.target + ": " + fieldbus.Cause(l.explain(err)))
	case p.table.hasBits():
		return [][]string{{"bool", strconv.FormatBool(data[1] != 0)}}, nil
	}
	return interpretations(data), nil
}

func interpretations(data []byte) [][]string {
	rows := [][]string{{"TYPE", "ABCD", "CDAB", "BADC", "DCBA"}}
	for _, name := range []string{"uint16", "int16", "uint32", "int32", "float32", "uint64", "int64", "float64"} {
		t, row := dataTypes[name], []string{name}
		if 2*t.size > len(data) {
			break
		}
		for _, order := range rows[0][1:] {
			v, _ := (&point{dataType: t, order: byteOrder(order, t)}).decode(data)
			row = append(row, cmp.Or(v.Data, "not finite"))
		}
		rows = append(rows, row)
	}
	return append(rows, []string{"bytes", fmt.Sprintf("% X  %+q", data, data)})
}
