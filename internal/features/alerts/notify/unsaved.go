package notify

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Without a quorum, the log of cluster alarms goes into a file of the node. The next process passes it on as a document, so that
// the receivers hear of the end of those alarms.

// inheritedSuffix follows the node's name in the name of that document.
const inheritedSuffix = ".unsaved"

func (c *clusterAlarms) loadUnsaved() {
	if c.deps.UnsavedFile == "" {
		return
	}
	text, err := os.ReadFile(c.deps.UnsavedFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.logger.Warn("cannot read the notifications of cluster alarms from before the restart", "err", err)
	}
	c.inherited, c.inFile = string(text), string(text)
}

// keepUnsaved writes a log that the meta group may not get. The empty text removes the file.
func (c *clusterAlarms) keepUnsaved(text string) {
	if c.deps.UnsavedFile == "" || text == c.inFile {
		return
	}
	var err error
	if text == "" {
		err = os.Remove(c.deps.UnsavedFile)
	} else {
		err = vfs.ReplaceFile(c.deps.UnsavedFile, []byte(text), 0o600)
	}
	if err != nil {
		c.logger.Warn("cannot keep the notifications of cluster alarms in a file", "err", err)
	}
	c.inFile = text
}

// passOnInherited stores the log of the previous process. The caller repeats it until it succeeds.
func (c *clusterAlarms) passOnInherited(ctx context.Context) {
	if c.inherited == "" || c.deps.Meta.Leader() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, shardTimeout)
	defer cancel()
	name := string(c.deps.Node) + inheritedSuffix
	if c.deps.Settings.Change(ctx, alarmsKind, name, func(string) (string, error) { return c.inherited, nil }) != nil {
		return
	}
	if c.inFile == c.inherited {
		c.keepUnsaved("")
	}
	c.inherited = ""
}
