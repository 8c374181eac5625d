package postgres

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Declaration is a sensor declaration, as the views of valid readings need it.
type Declaration struct {
	Sensor     string    `json:"sensor"` // a name, or a pattern with *
	Devices    string    `json:"devices,omitempty"`
	Type       string    `json:"type,omitempty"`
	Unit       string    `json:"unit,omitempty"`
	Min        *float64  `json:"min"`
	Max        *float64  `json:"max"`
	ErrorCodes []float64 `json:"error_codes"`
	IgnoreNull bool      `json:"ignore_null"`
	Modulus    float64   `json:"modulus"`
	ResetAt    string    `json:"reset_at,omitempty"`
	TimeZone   string    `json:"time_zone,omitempty"`
	HeldMicros int64     `json:"-"` // how long a reading stays in force; 0 is until the next
}

// declarationRow has the columns of sensor_declarations.
type declarationRow struct {
	Declaration
	Precedence int    `json:"precedence"`
	HeldFor    string `json:"held_for,omitempty"`
	Pattern    string `json:"pattern"`
}

var likePattern = strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`, "*", "%")

// declareLock serializes the writers of declarations, of which there can be two after an election.
const declareLock = `select pg_advisory_xact_lock(hashtext(current_schema() || '.sensor_declarations'))`

// Declare makes the copy of the declarations equal to a list in order of precedence, and writes only the differences.
// selected has the devices of each selector. Devices that it lacks stay selected if they are deleted, like their readings.
func (db *DB) Declare(ctx context.Context, list []Declaration, selected map[string][]string) error {
	rows := make([]declarationRow, len(list))
	for i, d := range list {
		rows[i] = declarationRow{Declaration: d, Precedence: i, Pattern: likePattern.Replace(d.Sensor)}
		rows[i].ErrorCodes = append([]float64{}, d.ErrorCodes...)
		slices.Sort(rows[i].ErrorCodes)
		if d.HeldMicros > 0 {
			rows[i].HeldFor = fmt.Sprintf("%d.%06d seconds", d.HeldMicros/1e6, d.HeldMicros%1e6)
		}
	}
	document, err := json.Marshal(rows)
	if err != nil {
		return fmt.Errorf("encode the declarations: %w", err)
	}
	selectors := append([]string{}, slices.Sorted(maps.Keys(selected))...)
	statements := []statementWithArgs{
		{declareLock, nil},
		{`delete from sluice_declarations d where not exists (select from json_populate_recordset(null::sensor_declarations, $1::text::json) n
			where n::text = d::text)`, []any{string(document)}},
		{`insert into sluice_declarations select * from json_populate_recordset(null::sensor_declarations, $1::text::json) n
			where n.precedence not in (select precedence from sluice_declarations)`, []any{string(document)}},
		{`delete from sluice_declared where devices <> all($1::text[])`, []any{selectors}},
	}
	for _, selector := range selectors {
		args := []any{selector, append([]string{}, selected[selector]...)}
		statements = append(statements,
			statementWithArgs{`delete from sluice_declared where devices = $1 and device_id in (
				select device_id from sluice_declared join devices using (device_id) where devices = $1
				except select unnest($2::text[]) collate "C")`, args},
			statementWithArgs{`insert into sluice_declared select $1, unnest($2::text[]) collate "C"
				except select devices, device_id from sluice_declared where devices = $1`, args})
	}
	return db.change(ctx, func(ctx context.Context, c *conn, _ string) error {
		for _, s := range statements {
			if _, err := c.Exec(ctx, s.sql, s.args...); err != nil {
				return fmt.Errorf("copy the declarations of sensors: %w", err)
			}
		}
		return nil
	})
}

type statementWithArgs struct {
	sql  string
	args []any
}
