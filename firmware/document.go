package firmware

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"strings"
)

// usualDocument tells a device what it needs to get an artefact either way, and to check it.
const usualDocument = `{"operation":"firmware","model":"${model}","version":"${version}","file":"${file}","size":${size},` +
	`"sha256":"${sha256}","signature":"${signature}","url":"${url}","stream":"${stream}"}`

// JobDocument is the document of a job that installs the artefact. Its link is a placeholder, see [Library.Expand].
func (a *Artefact) JobDocument() json.RawMessage {
	template := a.Document
	if template == "" {
		template = usualDocument
	}
	// None of the values has a character that JSON escapes.
	return json.RawMessage(strings.NewReplacer(
		"${model}", a.Model, "${version}", a.Version, "${file}", a.File, "${size}", strconv.FormatInt(a.Size, 10), "${sha256}", a.SHA256,
		"${signature}", base64.StdEncoding.EncodeToString(a.Signature), "${stream}", a.Stream, "${url}", ownPlaceholder+a.Name()+"}",
	).Replace(template))
}

func checkDocument(a *Artefact) error {
	if len(a.Document) > DocumentBytesMax {
		return invalid("the job document has %d bytes, at most %d", len(a.Document), DocumentBytesMax)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(a.JobDocument(), &object); err != nil || object == nil {
		return invalid("the job document is no JSON object once ${size} and the like are filled in")
	}
	return nil
}
