package archive

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// loadLost reads HoldConfig.LostFile, and removes it once its loss is no longer reported.
func (h *Hold) loadLost() {
	if h.cfg.LostFile == "" {
		return
	}
	text, err := os.ReadFile(h.cfg.LostFile)
	if err == nil {
		err = json.Unmarshal(text, &h.lost)
	}
	if err == nil && time.Since(h.lost.At) >= lossTold {
		h.lost = Lost{}
		err = os.Remove(h.cfg.LostFile)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("archive: cannot read the record of rows that were not archived", "err", err)
	}
}

// saveLost writes HoldConfig.LostFile if the loss has grown. mu is held.
func (h *Hold) saveLost(before Lost) {
	if h.cfg.LostFile == "" || h.lost.Rows == before.Rows {
		return
	}
	text, err := json.Marshal(h.lost)
	if err == nil {
		err = vfs.ReplaceFile(h.cfg.LostFile, text, 0o600)
	}
	if err != nil {
		h.log.Warn("archive: cannot record the rows that were not archived, so a restart ends the alarm", "err", err)
	}
}
