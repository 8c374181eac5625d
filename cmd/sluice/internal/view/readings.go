package view

import (
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/telemetry"
)

// ReadingColumns are the columns of one device's readings.
var ReadingColumns = []listing.Column[api.Reading]{
	{Name: "time", Title: "TIME", Cell: func(r *api.Reading) string { return r.Time.String() }},
	{Name: "sensor", Title: "SENSOR", Cell: func(r *api.Reading) string { return r.Sensor }},
	{Name: ">value", Title: "", Cell: func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Value), 'g', -1, 64) }},
	{Name: "", Title: ">VALUE", Cell: func(r *api.Reading) string { return output.Number(float64(r.Value)) }},
	{Name: ">score", Title: "", Cell: func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Score), 'g', -1, 32) }},
	{Name: "", Title: ">SCORE", Cell: func(r *api.Reading) string { return strconv.FormatFloat(float64(r.Score), 'f', 3, 32) }},
	{Name: ">quality", Title: "", Cell: func(r *api.Reading) string { return strconv.Itoa(int(r.Quality)) }},
	{Name: "", Title: "QUALITY", Cell: func(r *api.Reading) string { return quality(r.Quality) }},
}

// DeviceReadingColumns are ReadingColumns preceded by the device id.
var DeviceReadingColumns = listing.OfDevice(func(r *api.DeviceReading) string { return r.DeviceID }, func(r *api.DeviceReading) *api.Reading { return &r.Reading }, ReadingColumns)

// quality names the bits.
func quality(q telemetry.Quality) string {
	var names []string
	for _, b := range []struct {
		bit  telemetry.Quality
		name string
	}{
		{telemetry.QualityReceiptTime, "receipt-time"}, {telemetry.QualityFuture, "future"},
		{telemetry.QualityWarmup, "warm-up"}, {telemetry.QualityBool, "bool"},
	} {
		if q&b.bit != 0 {
			names = append(names, b.name)
		}
	}
	return strings.Join(names, ",")
}
