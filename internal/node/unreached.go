package node

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// unreachedRows implements shard.Stores.Unreached. Only an operator removes these places, because each may be the last copy of
// other readings.
func unreachedRows(cfg *Config, id *cluster.Identity, sys *system, inDatabase bool) func() []string {
	disk := cmp.Or[vfs.FS](sys.disk, vfs.OS{})
	return func() (places []string) {
		describe := func(what, dir string) {
			places = append(places, fmt.Sprintf("%s on %s (remove them with rm -r %s)", what, id.Node(), dir))
		}
		if dir := sys.dir(cfg.Node.Data, "store"); inDatabase && hasSegments(disk, dir) {
			describe("files of the embedded store", dir)
		}
		for _, parent := range []string{cfg.Node.Data, filepath.Join(cfg.Node.Data, "shards")} {
			names, _ := vfs.OS{}.Dirs(parent) // a missing directory has no copies
			for _, name := range names {
				if strings.Contains(name, "damaged-") || strings.Contains(name, ".diverged-") {
					describe("files from before a repair", filepath.Join(parent, name))
				}
			}
		}
		if bucket := cfg.ArchiveBucket(); bucket.Endpoint != "" && cfg.Store.LocalRetention == 0 {
			places = append(places, fmt.Sprintf("archive s3://%s/%s (expire its objects, or make it a tier with store.local_retention)", bucket.Name, bucket.Folder()))
		}
		return places
	}
}

// hasSegments reports whether the directory of an embedded store has Parquet files.
func hasSegments(disk vfs.FS, dir string) bool {
	shards, _ := disk.Dirs(dir) // a missing directory has none
	return slices.ContainsFunc(shards, func(shard string) bool {
		names, _ := disk.List(filepath.Join(dir, shard))
		return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, ".parquet") })
	})
}
