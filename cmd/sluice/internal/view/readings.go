package view

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadingColumns are the columns of one device's readings.
var ReadingColumns = []listing.Column[v1.Reading]{
	{Name: "time", Title: "TIME", Cell: func(r *v1.Reading) string { return r.Time.String() }},
	{Name: "sensor", Title: "SENSOR", Cell: func(r *v1.Reading) string { return r.Sensor }},
	{Name: ">value", Title: "", Cell: csvValue},
	{Name: "", Title: ">VALUE", Cell: tableValue},
	{Name: ">score", Title: "", Cell: func(r *v1.Reading) string { return strconv.FormatFloat(float64(r.Score), 'g', -1, 32) }},
	{Name: "", Title: ">SCORE", Cell: tableScore},
	{Name: ">quality", Title: "", Cell: func(r *v1.Reading) string { return strconv.Itoa(int(r.Quality)) }},
	{Name: "", Title: "QUALITY", Cell: (*v1.Reading).QualityNames},
}

// ColumnsWith returns ReadingColumns, with the CSV columns for marked readings if any are included.
func ColumnsWith(include telemetry.Quality) []listing.Column[v1.Reading] {
	if include == 0 {
		return ReadingColumns
	}
	return slices.Concat(ReadingColumns, []listing.Column[v1.Reading]{
		{Name: "text", Cell: func(r *v1.Reading) string { return *cmp.Or(r.Text, new("")) }},
		{Name: "status", Cell: func(r *v1.Reading) string { return string(r.Status) }},
	})
}

// DeviceColumnsWith is ColumnsWith preceded by the device id.
func DeviceColumnsWith(include telemetry.Quality) []listing.Column[v1.DeviceReading] {
	return listing.OfDevice(func(r *v1.DeviceReading) string { return r.DeviceID }, func(r *v1.DeviceReading) *v1.Reading { return &r.Reading }, ColumnsWith(include))
}

func csvValue(r *v1.Reading) string {
	if r.Text != nil {
		return ""
	}
	return strconv.FormatFloat(float64(r.Value), 'g', -1, 64)
}

func tableValue(r *v1.Reading) string {
	text := output.Number(float64(r.Value))
	if r.Text != nil {
		text = cmp.Or(*r.Text, `""`)
	} else if r.Unit != "" {
		text += " " + r.Unit
	}
	if r.Condition != "" {
		text += " (" + r.Condition + ")"
	}
	return text
}

func tableScore(r *v1.Reading) string {
	if r.Quality&telemetry.QualityMarked != 0 {
		return "-"
	}
	return strconv.FormatFloat(float64(r.Score), 'f', 3, 32)
}

// Sensors lists the sensors of a device that have a latest value.
func Sensors(d *v1.Device) string {
	var names []string
	for _, r := range d.AllLatest() {
		names = append(names, r.Sensor)
	}
	return strings.Join(names, ", ")
}
