package parquet

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// A file has a second copy of its closed alerts, so that a query of the history does not decode the device updates
// beside the first. FORMAT.md describes it.

const (
	alertIndexVersion = 1
	alertFrameBytes   = 256 << 10 // about a thousand alerts
)

// alertFrame locates closed alerts in a file, in the order of the log.
type alertFrame struct {
	alertquery.Span
	pieceOfFile
	isExtra bool // the file has no index, and this is the extra of a part
}

// alertWriter collects the closed alerts of one file.
type alertWriter struct {
	raw           []byte
	span          alertquery.Span
	frames, index []byte
}

func (e *encoder) addAlerts(list []telemetry.Anomaly) {
	w := &e.alerts
	for i := range list {
		if list[i].Closed == 0 {
			continue
		}
		if len(w.raw) == 0 {
			w.span = alertquery.EmptySpan()
		}
		w.span.Include(&list[i])
		if w.raw = alertquery.Append(w.raw, &list[i]); len(w.raw) >= alertFrameBytes {
			e.endAlertFrame()
		}
	}
}

func (e *encoder) endAlertFrame() {
	w := &e.alerts
	before := len(w.frames)
	w.frames = e.fast.EncodeAll(w.raw, w.frames)
	for _, n := range [...]int64{w.span.OpenedMin, w.span.OpenedMax, w.span.ClosedMax, int64(len(w.frames) - before), int64(len(w.raw))} {
		w.index = wire.AppendInt(w.index, n)
	}
	w.raw = w.raw[:0]
}

// writeAlerts appends the frames to the file and returns the entry for the footer.
func (e *encoder) writeAlerts() string {
	if len(e.alerts.raw) > 0 {
		e.endAlertFrame()
	}
	head := wire.AppendInt([]byte{alertIndexVersion}, e.at())
	e.out = append(e.out, e.alerts.frames...)
	return base64.StdEncoding.EncodeToString(append(head, e.alerts.index...))
}

func (d *decoder) alertFrames(ctx context.Context, f *segmentFile) (frames []alertFrame, err error) {
	index, err := base64.StdEncoding.DecodeString(f.meta.Alerts)
	if err != nil {
		return nil, fmt.Errorf("index of alerts: %w", err)
	}
	if len(index) == 0 || index[0] != alertIndexVersion {
		return d.indexExtras(ctx, f)
	}
	in := wire.NewReader(index[1:])
	for at := in.Int(); in.Len() > 0 && in.Err() == nil; {
		frame := alertFrame{
			Span:        alertquery.Span{OpenedMin: in.Int(), OpenedMax: in.Int(), ClosedMax: in.Int()},
			pieceOfFile: pieceOfFile{at: at, size: in.Int(), raw: in.Int()},
		}
		frames = append(frames, frame)
		at += frame.size
	}
	return frames, in.Err()
}

// indexExtras finds the closed alerts in a file of an earlier release.
func (d *decoder) indexExtras(ctx context.Context, f *segmentFile) (frames []alertFrame, err error) {
	table, err := d.parts(f)
	if err != nil {
		return nil, err
	}
	for i := range table.parts {
		frame := alertFrame{alertquery.EmptySpan(), table.parts[i].extra, true}
		if frame.size == 0 {
			continue
		}
		list, err := d.alerts(f, &frame, nil)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		for k := range list {
			frame.Include(&list[k])
		}
		if len(list) > 0 {
			frames = append(frames, frame)
		}
	}
	return frames, nil
}

// alerts decodes a frame. It may skip one that does not contain the needle.
func (d *decoder) alerts(f *segmentFile, frame *alertFrame, needle []byte) (list []telemetry.Anomaly, err error) {
	defer guard(&err)
	if err := d.piece(f, frame.pieceOfFile); err != nil {
		return nil, fmt.Errorf("alerts: %w", err)
	}
	if frame.isExtra {
		return closedInExtra(d.plain)
	}
	if !bytes.Contains(d.plain, needle) {
		return nil, nil
	}
	in := wire.NewReader(d.plain)
	for in.Len() > 0 && in.Err() == nil {
		list = append(list, alertquery.Read(in))
	}
	return list, in.Err()
}

// closedInExtra skips the device updates. Their texts cannot contain extraMiddle, whose quotes would be escaped.
func closedInExtra(raw []byte) ([]telemetry.Anomaly, error) {
	if i := bytes.Index(raw, []byte(extraMiddle)); i >= 0 {
		raw = append([]byte{'{'}, raw[i+1:]...)
	}
	var b telemetry.Batch
	err := unmarshalExtra(raw, &b)
	return slices.DeleteFunc(b.Anomalies, func(a telemetry.Anomaly) bool { return a.Closed == 0 }), err
}
