package manifest

import (
	"bytes"
	"encoding/json"
	"maps"
	"strings"
)

// ShadowName is the name of the site's shadow.
const ShadowName = "edge"

// ConfigName stands for the file name in the errors of a remote configuration.
const ConfigName = "desired.config"

// Shadow is the state of that shadow. Operators write Config and Retry, and the cluster writes the rest.
type Shadow struct {
	Desired struct {
		Config  any     `json:"config"` // YAML text or an object
		Retry   any     `json:"retry"`
		Digests Digests `json:"digests"`
		Error   string  `json:"error"` // why the cluster cannot provide a part
	} `json:"desired"`
	Reported Report `json:"reported"`
}

// ParseShadow decodes the member "state" of a shadow document.
func ParseShadow(state []byte) (s Shadow) {
	decoder := json.NewDecoder(bytes.NewReader(state))
	decoder.UseNumber()
	_ = decoder.Decode(&s) // only the cluster's fields can have a wrong type: they are skipped, and the cluster rewrites them
	return s
}

// ConfigText returns the desired configuration as YAML. An object becomes indented JSON, which is a subset.
func (s *Shadow) ConfigText() string { return text(s.Desired.Config) }

// Target returns the desired versions. The digest of the configuration is current even while the site is offline.
func (s *Shadow) Target() Desired {
	d := Desired{Digests: Digests{}, Retry: text(s.Desired.Retry)}
	if len(d.Retry) > digestLength {
		d.Retry = Digest(d.Retry)
	}
	maps.Copy(d.Digests, s.Desired.Digests)
	d.Digests[Config], _ = Single(s.ConfigText()).Blobs()
	return d
}

func text(v any) string {
	if s, ok := v.(string); ok || v == nil {
		return s
	}
	var b strings.Builder
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	_ = encoder.Encode(v) // v was decoded from JSON
	return b.String()
}
