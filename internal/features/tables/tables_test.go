package tables

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgtype"
)

func TestInvalidSettingsNameTheirFault(t *testing.T) {
	for spec, want := range map[string]string{
		`"table": "telemetry", "window": "10m", "retention": "90d"`: "",
		`"url": ""`:                                                  "url is missing",
		`"table": "sluice_table_positions"`:                          "reserved",
		`"table": "` + strings.Repeat("x", 64) + `"`:                 "at most 63 bytes",
		`"other_sensors": "all"`:                                     "use columns, json or ignore",
		`"other_sensors": "ignore"`:                                  "at least one sensor",
		`"score_column": "time"`:                                     "different names",
		`"columns": [{"sensor": "other"}]`:                           "already has a column",
		`"columns": [{"sensor": "a"}, {"sensor": "a", "name": "b"}]`: `the sensor "a" already has a column`,
		`"alerts_table": "pumps"`:                                    "a name of its own",
		`"window": "7h"`:                                             "up to 6h",
		`"retention": "5"`:                                           "invalid retention",
		`"devices": "site ="`:                                        "devices:",
		`"from": "yesterday"`:                                        "earliest or now",
	} {
		if !strings.HasPrefix(spec, `"url"`) {
			spec += `, "url": "postgres://localhost/plant"`
		}
		_, err := parse("pumps", "{"+spec+"}")
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", spec, err, want)
		}
	}
}

func TestValuesFitOnlyWithTheirMeaning(t *testing.T) {
	const none, numeric41, varchar3 = -1, 4<<16 + 1 + modifierHeader, 3 + modifierHeader
	for _, c := range []struct {
		oid         uint32
		modifier    int32
		value, want any
	}{
		{pgtype.Float8OID, none, true, 1.0},
		{pgtype.Float8OID, none, "2.10", 2.1},
		{pgtype.Float8OID, none, "NaN", nil},
		{pgtype.Float8OID, none, "0x10p0", nil},
		{pgtype.Float8OID, none, "9007199254740993", nil},
		{pgtype.Float4OID, none, 1e39, nil},
		{pgtype.Int2OID, none, -32768.0, int64(-32768)},
		{pgtype.Int2OID, none, 32768.0, nil},
		{pgtype.Int8OID, none, 1.5, nil},
		{pgtype.Int8OID, none, float64(1 << 63), nil},
		{pgtype.NumericOID, numeric41, 999.94, 999.94},
		{pgtype.NumericOID, numeric41, 999.96, nil},
		{pgtype.BoolOID, none, 1.0, true},
		{pgtype.BoolOID, none, 2.0, nil},
		{pgtype.BoolOID, none, "off", nil},
		{pgtype.TextOID, none, 4000123456789012.0, "4000123456789012"},
		{pgtype.TextOID, none, false, "false"},
		{pgtype.VarcharOID, varchar3, "äöü", "äöü"},
		{pgtype.VarcharOID, varchar3, "four", nil},
		{pgtype.UUIDOID, none, 1.0, nil},
	} {
		if got := (&column{oid: c.oid, modifier: c.modifier}).fit(c.value); got != c.want {
			t.Errorf("type %d, %#v: got %#v, want %#v", c.oid, c.value, got, c.want)
		}
	}
}
