package node

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/sluice-iot/sluice/api/v1/targetspec"
	wideview "github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store/postgres"
)

const (
	// declarationsPoll is how soon a database learns of a changed declaration.
	declarationsPoll = 500 * time.Millisecond
	// declaredDevicesEvery is how soon it learns of the devices that selectors match, unless finding them is slow.
	declaredDevicesEvery = 5 * time.Second
	// declarationsRefresh repairs a database that has failed over or was restored.
	declarationsRefresh = 5 * time.Minute
)

// declarationCopy is what a database has been told.
type declarationCopy struct {
	list         []sensor.Declaration
	views        map[string]wideview.View
	selected     map[string][]string
	viewsVersion uint64
	written      time.Time
	next         time.Time // when the devices are selected again
}

// copyDeclarations keeps the declarations and wide views in the database current on the leader of the meta group, until ctx ends.
func (n *node) copyDeclarations(ctx context.Context) {
	const restFactor = 100 // selecting takes at most 1% of the time
	var last declarationCopy
	for retry.Wait(ctx, declarationsPoll) {
		if n.stores.database == nil || !n.meta.IsLeader() {
			last = declarationCopy{}
			n.viewProblems.Store(nil)
			continue
		}
		list, began := n.sensors.For(nil), time.Now()
		if documents := n.meta.State().Settings[wideview.Kind]; documents.Version != last.viewsVersion {
			last.views, _ = wideview.Decode(documents.Texts) // they were validated
			last.viewsVersion = documents.Version
			last.next = time.Time{}
			last.written = time.Time{}
		}
		if reflect.DeepEqual(list, last.list) && began.Before(last.next) {
			continue
		}
		if err := n.declareInDatabase(ctx, list, &last); err != nil && ctx.Err() == nil {
			last.written = time.Time{}
			n.logger.Debug("sensor declarations not copied to the database yet", "err", err) // an outage has its own alarm
		}
		last.list = list
		last.next = time.Now().Add(min(max(declaredDevicesEvery, restFactor*time.Since(began)), time.Minute))
	}
}

func (n *node) declareInDatabase(ctx context.Context, list []sensor.Declaration, last *declarationCopy) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	selected := map[string][]string{}
	rows := make([]postgres.Declaration, len(list))
	for i := range list {
		d := &list[i]
		rows[i] = databaseDeclaration(d)
		if _, done := selected[d.Devices]; done || d.Devices == "" {
			continue
		}
		ids, err := n.router.Targets(ctx, targetspec.Set{Where: d.Devices})
		if err != nil {
			return fmt.Errorf("select the devices of sensor %q: %w", d.Sensor, err)
		}
		selected[d.Devices] = ids
	}
	for name, view := range last.views {
		if view.Devices == "" {
			continue
		}
		ids, err := n.router.Targets(ctx, targetspec.Set{Where: view.Devices})
		if err != nil {
			return fmt.Errorf("select the devices of view %q: %w", name, err)
		}
		selected[postgres.WideViewSelector(name)] = ids
	}
	current := reflect.DeepEqual(list, last.list) && reflect.DeepEqual(selected, last.selected) && time.Since(last.written) < declarationsRefresh
	if !current {
		last.selected, last.written = selected, time.Now()
		if err := n.stores.database.Declare(ctx, rows, selected); err != nil {
			return err
		}
	}
	if current && len(n.viewNotices()) == 0 {
		return nil
	}
	problems, err := n.stores.database.DeclareViews(ctx, databaseViews(last.views))
	if err == nil {
		n.viewProblems.Store(&problems)
	}
	return err
}

// viewNotices describes the wide views that the database could not follow. Only the leader of the meta group has any.
func (n *node) viewNotices() []string {
	if problems := n.viewProblems.Load(); problems != nil {
		return *problems
	}
	return nil
}

func databaseViews(views map[string]wideview.View) map[string]postgres.WideView {
	out := map[string]postgres.WideView{}
	for name, view := range views {
		wide := postgres.WideView{Selective: view.Devices != ""}
		for _, column := range view.Columns {
			wide.Columns = append(wide.Columns, postgres.WideColumn(column.WithDefaults()))
		}
		out[name] = wide
	}
	return out
}

func databaseDeclaration(d *sensor.Declaration) postgres.Declaration {
	row := postgres.Declaration{
		Sensor: d.Sensor, Devices: d.Devices, Type: string(d.Type), Unit: d.Unit, Min: d.Min, Max: d.Max,
		IgnoreNull: d.IgnoreNull, Modulus: d.Modulus, ResetAt: d.ResetAt, TimeZone: d.TimeZone, HeldMicros: d.MaxHold(),
	}
	for _, code := range d.ErrorCodes {
		row.ErrorCodes = append(row.ErrorCodes, code)
		if narrow := float64(float32(code)); narrow != code && narrow-narrow == 0 { // as a device with 32-bit floats sends it
			row.ErrorCodes = append(row.ErrorCodes, narrow)
		}
	}
	return row
}
