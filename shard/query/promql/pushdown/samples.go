package pushdown

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/store/scan"
)

// ErrUnsupported means that shards cannot evaluate a query, so that it needs ListRequest and SampleRequest.
var ErrUnsupported = errors.New("the shard cannot evaluate PromQL")

// SampleRequest asks for the samples of series of one shard. It serves the queries that cannot be split.
type SampleRequest struct {
	Window Window
	Series []Ref
}

// responseSamples fill about 4 MiB. Only a single series may have more.
const responseSamples = 400_000

var errResponseFull = errors.New("the response is full")

// Read answers a request with one page: the samples of at least its first series. It omits rollups, because the response
// cannot carry their warning.
func Read(ctx context.Context, source scan.Source, r *SampleRequest) ([][]Sample, error) {
	for refs := r.Series; ; {
		list, err := readRecent(ctx, source, &Selector{Window: r.Window}, refs)
		if errors.Is(err, errResponseFull) && len(list) == 0 { // the first device has too much
			refs = refs[:len(refs)/2]
			continue
		}
		if err != nil && !errors.Is(err, errResponseFull) {
			return nil, err
		}
		for _, s := range list {
			s.finish()
		}
		err = addOutside(ctx, source, &r.Window, slices.Clone(list), nil)
		page := make([][]Sample, len(list))
		for i, s := range list {
			s.seal()
			page[i] = s.Samples
		}
		return page, err
	}
}

// readRecent scans the series. With errResponseFull, it returns the first ones that are complete.
func readRecent(ctx context.Context, source scan.Source, sel *Selector, refs []Ref) ([]*Series, error) {
	request := requestOf(&sel.Window, refs)
	list, byRef := make([]*Series, len(refs)), make(map[Ref]*Series, len(refs))
	for i, ref := range refs {
		list[i] = &Series{Ref: ref}
		list[i].begin(&sel.Window)
		byRef[ref] = list[i]
	}
	began, samples := time.Now(), 0
	err := source.Scan(ctx, request, func(slice *scan.Slice) error {
		id := request.Devices[slice.Device]
		for i := range slice.Series {
			if s := byRef[Ref{Device: id, Sensor: slice.Series[i].Name}]; s != nil {
				samples -= s.builder.size()
				if _, err := s.add(sel, &slice.Series[i]); err != nil {
					return err
				}
				samples += s.builder.size()
			}
		}
		if samples > responseSamples && len(refs) > 1 || id > refs[0].Device && time.Since(began) >= pageTime {
			list = list[:slices.IndexFunc(refs, func(ref Ref) bool { return ref.Device >= id })]
			return errResponseFull
		}
		return nil
	})
	return list, err
}

func requestOf(w *Window, refs []Ref) *scan.Request {
	var devices, sensors []string
	for _, ref := range refs {
		devices = append(devices, ref.Device)
		sensors = append(sensors, ref.Sensor)
	}
	slices.Sort(devices)
	slices.Sort(sensors)
	request := &scan.Request{Devices: slices.Compact(devices), Sensors: scan.Sensors{Names: slices.Compact(sensors)}}
	request.From, request.To = w.recent()
	return request
}
