package client

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net/url"
	"slices"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// idsBytesMax bounds the ids in one URL: common proxies take 8 KiB of it.
const idsBytesMax = 4 << 10

// UnknownDevicesError ends the answer to a question that names devices which have never been
// seen. All that is known about the others has come before it.
type UnknownDevicesError struct{ Devices []string }

func (e *UnknownDevicesError) Error() string {
	if len(e.Devices) == 1 {
		return fmt.Sprintf("device %s is unknown", e.Devices[0])
	}
	return fmt.Sprintf("%d devices are unknown: %s", len(e.Devices), strings.Join(e.Devices, ", "))
}

// Is makes errors.Is(err, v1.ErrNotFound) true.
func (e *UnknownDevicesError) Is(target error) bool { return target == v1.ErrNotFound }

// LatestQuery selects devices for Latest.
type LatestQuery struct {
	Devices []string // any number; empty is those that Where selects
	Where   string   // as for Devices; "" is all
	Sensor  string   // "" is every sensor
	Page    int      // devices per request, 0 is 10,000

	// Sensors selects several sensors, in addition to Sensor.
	Sensors []string

	// States adds the sensors whose latest reading is a text.
	States bool
}

// Latest walks the latest reading of each sensor of many devices, in order of device and
// sensor. An error ends the walk; an UnknownDevicesError does so behind the last reading.
func (c *Client) Latest(ctx context.Context, q LatestQuery) iter.Seq2[v1.DeviceReading, error] {
	return overDevices(q.Devices, func(ids, cursor string) ([]v1.DeviceReading, []string, string, error) {
		v := selected(listValues(q.Page, cursor, time.Time{}, time.Time{}), ids, q.Where)
		addSensors(v, q.Sensor, q.Sensors)
		l, err := get[v1.DeviceReadingList](ctx, c, "/api/v1/latest", v)
		if q.States && len(l.States) > 0 {
			l.Readings = append(l.Readings, l.States...)
			slices.SortFunc(l.Readings, func(a, b v1.DeviceReading) int {
				return cmp.Or(strings.Compare(a.DeviceID, b.DeviceID), strings.Compare(a.Sensor, b.Sensor))
			})
		}
		return l.Readings, l.Unknown, l.Next, err
	})
}

// DevicesReadings walks the readings of several devices, in order of device and then of time. It
// ends as Latest does.
func (c *Client) DevicesReadings(ctx context.Context, q ReadingsQuery) iter.Seq2[v1.DeviceReading, error] {
	return overDevices(q.Devices, func(ids, cursor string) ([]v1.DeviceReading, []string, string, error) {
		l, err := getReadings[v1.DeviceReadingList](ctx, c, "/api/v1/readings", selected(q.values(cursor), ids, q.Where))
		return l.Readings, l.Unknown, l.Next, err
	})
}

// DevicesBuckets is DevicesReadings in buckets.
func (c *Client) DevicesBuckets(ctx context.Context, q ReadingsQuery) iter.Seq2[v1.DeviceBucket, error] {
	return withWarnings(q.OnWarning, func(warn func([]string)) iter.Seq2[v1.DeviceBucket, error] {
		return overDevicesIn(q.Devices, q.Top == 0 && q.Bottom == 0, func(ids, cursor string) ([]v1.DeviceBucket, []string, string, error) {
			l, err := get[v1.DeviceBucketList](ctx, c, "/api/v1/readings", selected(q.bucketValues(cursor), ids, q.Where))
			warn(l.Warnings)
			warn(q.optional(l.Assumptions))
			return l.Buckets, l.Unknown, l.Next, err
		})
	})
}

// GroupBuckets walks the buckets of the groups that q.By forms, in order of group and then of time. It ends as Latest
// does. Like a ranking, it can name at most v1.DevicesMax devices.
func (c *Client) GroupBuckets(ctx context.Context, q ReadingsQuery) iter.Seq2[v1.GroupBucket, error] {
	return withWarnings(q.OnWarning, func(warn func([]string)) iter.Seq2[v1.GroupBucket, error] {
		return overDevicesIn(q.Devices, false, func(ids, cursor string) ([]v1.GroupBucket, []string, string, error) {
			v := selected(q.bucketValues(cursor), ids, q.Where)
			v.Set("by", strings.Join(q.By, ","))
			l, err := get[v1.GroupBucketList](ctx, c, "/api/v1/readings", v)
			warn(l.Warnings)
			warn(q.optional(l.Assumptions))
			return l.Buckets, l.Unknown, l.Next, err
		})
	})
}

// selected adds devices to a question.
func selected(v url.Values, ids, where string) url.Values {
	if ids != "" {
		v.Set("devices", ids)
	}
	if where != "" {
		v.Set("where", where)
	}
	return v
}

// overDevices walks the answer about several devices, of which each question names as many as
// fit into a URL, or none.
func overDevices[T any](devices []string, fetch func(ids, cursor string) (rows []T, unknown []string, next string, err error)) iter.Seq2[T, error] {
	return overDevicesIn(devices, true, fetch)
}

// overDevicesIn is overDevices if the answer may come in parts, and otherwise names all devices in every request.
func overDevicesIn[T any](devices []string, parts bool, fetch func(ids, cursor string) (rows []T, unknown []string, next string, err error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		devices := slices.Compact(slices.Sorted(slices.Values(devices)))
		var unknown []string
		for begun := false; !begun || len(devices) > 0; begun = true {
			n, size := 0, 0
			for ; n < len(devices) && (!parts || n < v1.DevicesMax && size < idsBytesMax); n++ {
				size += len(devices[n]) + len("%2C")
			}
			ids := strings.Join(devices[:n], ",")
			devices = devices[n:]
			for row, err := range walk(func(cursor string) ([]T, string, error) {
				rows, missing, next, err := fetch(ids, cursor)
				unknown = append(unknown, missing...)
				return rows, next, err
			}) {
				if !yield(row, err) || err != nil {
					return
				}
			}
		}
		if len(unknown) > 0 {
			var none T
			yield(none, &UnknownDevicesError{Devices: unknown})
		}
	}
}
