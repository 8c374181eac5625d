package node

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// otherUsers are the permission bits of users who are neither the owner of a file nor in its group.
const otherUsers fs.FileMode = 0o007

// closeToOthers takes all access of other users from the directories with readings and state, which earlier releases created
// readable. The data directory itself is the operator's, and may be a mount point.
func closeToOthers(data string) error {
	entries, err := os.ReadDir(data)
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	for _, entry := range entries {
		name := entry.Name()
		if name != "store" && name != "shards" && name != "meta" && !strings.HasPrefix(name, "damaged-") {
			continue
		}
		path := filepath.Join(data, name)
		info, err := os.Stat(path)
		if err == nil && info.Mode()&otherUsers != 0 {
			err = os.Chmod(path, info.Mode()&^otherUsers)
		}
		if err != nil {
			return fmt.Errorf("make %s private: %w: run chmod o= on it", path, err)
		}
	}
	return nil
}
