package firmware

import (
	"encoding/json"

	"github.com/sluice-iot/sluice/api/v1/manifest"
)

func checkDocument(a *manifest.Artefact) error {
	if len(a.Document) > DocumentBytesMax {
		return invalid("the job document is %d bytes, the limit is %d", len(a.Document), DocumentBytesMax)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(a.JobDocument(), &object); err != nil || object == nil {
		return invalid("the job document is not a JSON object after expanding placeholders such as ${size}")
	}
	return nil
}
