package tiering

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/parquet"
)

const (
	devicesEvery = 6 * time.Hour
	devicesPage  = 10_000
)

// indexLine tells other programs that an object has readings in a period.
type indexLine struct {
	Path    string    `json:"path"`
	Day     string    `json:"day"`
	MinTime time.Time `json:"min_time"`
	MaxTime time.Time `json:"max_time"`
}

// tablesDir returns the location of the tables: the cluster's first folder, unless another history owns that.
func (j *job) tablesDir(ctx context.Context) (string, error) {
	folder := j.catalog.Owner.Folder
	if folder != j.home() && j.Database == nil {
		if _, err := j.owns(ctx, j.home()); err != nil {
			return "", err
		}
		m, err := j.readMarker(ctx, j.home(), j.shard)
		if err != nil {
			return "", err
		}
		if m.Owner == "" || m.Owner == folder {
			folder = j.home()
		}
	}
	return folder + "/tables/", nil
}

// publish updates the manifests and then the index, whose previous version tells which days have changed.
func (j *job) publish(ctx context.Context) error {
	dir, err := j.tablesDir(ctx)
	version := fmt.Sprint(dir, j.catalog.Version)
	if err != nil || j.published == version {
		return err
	}
	name := parquet.FolderName(j.shard)
	key := dir + "index/" + name + ".json"
	old, err := j.getSmall(ctx, key)
	if err != nil {
		return err
	}
	if index := j.index(); !bytes.Equal(index, old) {
		if err := j.publishManifests(ctx, dir, j.manifests(old), j.manifests(index)); err != nil {
			return err
		}
		if err := j.putSmall(ctx, key, index); err != nil {
			return err
		}
	}
	j.published = version
	return nil
}

func (j *job) index() []byte {
	var b bytes.Buffer
	out := json.NewEncoder(&b)
	for _, o := range j.catalog.Objects {
		line := indexLine{Path: j.cfg.Prefix + o.Key(), Day: time.UnixMicro(o.Day).UTC().Format(time.DateOnly)}
		for _, s := range o.Spans {
			line.MinTime, line.MaxTime = time.UnixMicro(s.First).UTC(), time.UnixMicro(s.Last).UTC()
			_ = out.Encode(line) // times of readings have four-digit years
		}
	}
	return b.Bytes()
}

// manifests returns the URLs of each day's objects in an index.
func (j *job) manifests(index []byte) map[string][]string {
	days := map[string][]string{}
	var line indexLine
	for in, last := json.NewDecoder(bytes.NewReader(index)), ""; in.Decode(&line) == nil; last = line.Path {
		if _, err := time.Parse(time.DateOnly, line.Day); err == nil && line.Path != last {
			days[line.Day] = append(days[line.Day], j.cfg.URL+"/"+line.Path+"\n")
		}
	}
	return days
}

func (j *job) publishManifests(ctx context.Context, dir string, old, current map[string][]string) error {
	key := func(day string) string { return dir + "readings/day=" + day + "/" + parquet.FolderName(j.shard) }
	for day, urls := range current {
		if !slices.Equal(urls, old[day]) {
			if err := j.putSmall(ctx, key(day), []byte(strings.Join(urls, ""))); err != nil {
				return err
			}
		}
	}
	for day := range old {
		if current[day] == nil && j.remove(ctx, key(day)) != nil { // a bucket may forbid removals
			if err := j.putSmall(ctx, key(day), nil); err != nil {
				return err
			}
		}
	}
	return nil
}

type deviceRow struct {
	ID         string            `parquet:"device_id"`
	Attributes map[string]string `parquet:"attributes"`
}

// publishDevices writes the current attributes of the whole fleet. One file cannot list a device twice after a resize.
func (j *job) publishDevices(ctx context.Context) error {
	if j.shard != 0 || j.now().Sub(j.devices) < min(cmp.Or(j.cfg.LocalRetention, devicesEvery), devicesEvery) {
		return nil
	}
	dir, err := j.tablesDir(ctx)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := j.writeDevices(ctx, &b); err != nil {
		return fmt.Errorf("write the table of devices: %w", err)
	}
	if err := j.putSmall(ctx, dir+"devices/devices.parquet", b.Bytes()); err != nil {
		return err
	}
	j.devices = j.now()
	return nil
}

func (j *job) writeDevices(ctx context.Context, to io.Writer) error {
	out := parquetgo.NewGenericWriter[deviceRow](to, parquetgo.Compression(&parquetgo.Zstd), parquetgo.DataPageVersion(1),
		parquetgo.DefaultEncodingFor(parquetgo.ByteArray, &parquetgo.Plain), parquetgo.MaxRowsPerRowGroup(10*devicesPage))
	for q := (machine.DeviceQuery{Limit: devicesPage, Registered: true, Now: j.ago(0)}); ; {
		listing, cancel := context.WithTimeout(ctx, 2*requestTimeout)
		page, err := j.Fleet.Devices(listing, q)
		cancel()
		if err != nil {
			return err
		}
		rows := make([]deviceRow, len(page))
		for i := range page {
			rows[i], q.After = deviceRow{page[i].ID, map[string]string{}}, page[i].ID
			for _, a := range page[i].Attributes {
				rows[i].Attributes[strings.ToValidUTF8(a.Key, "\uFFFD")] = strings.ToValidUTF8(a.Value, "\uFFFD")
			}
		}
		if _, err := out.Write(rows); err != nil {
			return err
		}
		if len(page) < q.Limit {
			return out.Close()
		}
	}
}
