package importreport

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/internal/lib/spreadsheet"
	"github.com/sluice-iot/sluice/telemetry"
)

// exportColumns are those of an export with texts and without attributes.
var exportColumns = []string{"device_id", "time", "sensor", "value", "score", "quality", "text", "status"}

// Export implements importer.Exporter.
func (s *clusterStore) Export(ctx context.Context, devices []string, from, to time.Time, visit func(importer.StoredReading) bool) error {
	query := client.ReadingsQuery{Devices: devices, From: from, To: to, Include: telemetry.QualityMarked}
	body, err := s.client.Export(ctx, client.ExportQuery{ReadingsQuery: query, Attributes: []string{}})
	if err != nil {
		return err
	}
	defer body.Close()
	rows := csv.NewReader(body)
	rows.ReuseRecord = true
	header, err := rows.Read()
	if err != nil || len(header) < len(exportColumns) || !slices.Equal(header[:len(exportColumns)], exportColumns) {
		return errors.Join(errors.New("the export has unknown columns"), err)
	}
	for {
		row, err := rows.Read()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		if reading, ok := exportedReading(row); ok && !visit(reading) {
			return nil
		}
	}
}

func exportedReading(row []string) (r importer.StoredReading, ok bool) {
	at, err := time.Parse(time.RFC3339, row[1])
	r.Device = spreadsheet.Unprotect(row[0])
	r.Micros = at.UnixMicro()
	r.Key = telemetry.Key{Sensor: spreadsheet.Unprotect(row[2]), Status: telemetry.Status(row[7])}
	if row[6] != "" {
		r.Key.IsText = true
		r.Key.Text = spreadsheet.Unprotect(row[6])
	} else if err == nil {
		r.Value, err = strconv.ParseFloat(row[3], 64)
	}
	return r, err == nil
}
