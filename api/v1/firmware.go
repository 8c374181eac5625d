package v1

import (
	"github.com/sluice-iot/sluice/api/v1/manifest"
	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
)

type (
	// FirmwareKey is the public half of a key that signs firmware.
	FirmwareKey manifest.Key
	// FirmwareKeyList answers GET /api/v1/firmware/keys.
	FirmwareKeyList struct {
		Keys []FirmwareKey `json:"keys" nullable:"false"`
	}
	// FirmwareArtefact is one as it is shown.
	FirmwareArtefact struct {
		manifest.Artefact
		Nodes []string `json:"nodes" nullable:"false" doc:"reachable nodes that hold a copy"`
		URL   string   `json:"url,omitempty" doc:"download link, valid for one day without authentication; omitted in lists"`
	}
	// FirmwareList answers GET /api/v1/firmware/artefacts.
	FirmwareList struct {
		Artefacts []FirmwareArtefact `json:"artefacts" nullable:"false"`
	}
	// RolloutList answers GET there.
	RolloutList struct {
		Rollouts []rolloutspec.Rollout `json:"rollouts" nullable:"false" doc:"newest first; finished rollouts omit current device counts"`
	}
)
