package mapping

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/sluice-iot/sluice/telemetry/transcode"
)

// descriptorSetKey holds the Protobuf types in the mapping itself, so that they change together with its rules.
const descriptorSetKey = "descriptor_set"

var descriptorSetLines = regexp.MustCompile(`(?m)^` + descriptorSetKey + `:.*\n?([ \t]+.*\n?)*`)

// WithDescriptorSet returns rules that contain a serialized FileDescriptorSet, in place of any that they had.
func WithDescriptorSet(rules string, set []byte) string {
	rules = strings.TrimRight(descriptorSetLines.ReplaceAllString(rules, ""), "\n")
	return rules + "\n" + descriptorSetKey + `: "` + base64.StdEncoding.EncodeToString(set) + "\"\n"
}

func (p *reader) descriptorSet(n ast.Node) {
	set, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(p.text(n)), ""))
	if err != nil {
		p.wrong(n, "%s is not base64: add a file with --descriptor-set", descriptorSetKey)
		return
	}
	if p.schema, err = transcode.ParseSchema(set); err != nil {
		p.wrong(n, "%w", err)
	}
}

// binary sets the decoder of a rule for CBOR or Protobuf.
func (p *reader) binary(n ast.Node, r *rule, message string) {
	switch {
	case r.kind != kindProtobuf && message != "":
		p.wrong(n, "message applies only to payload: protobuf")
	case r.kind == kindCBOR:
		r.decode = transcode.CBOR
	case r.kind == kindProtobuf && p.schema == nil:
		p.wrong(n, "payload: protobuf needs a descriptor set: add it with --descriptor-set")
	case r.kind == kindProtobuf:
		var err error
		if r.decode, err = p.schema.Decoder(message); err != nil {
			p.wrong(n, "message: %w", err)
		}
	}
}

// decoded returns the payload in the form that paths apply to. The quarantine has the unreadable parts of a binary payload,
// and its corrections, as JSON objects.
func (r *rule) decoded(msg *Message) ([]byte, error) {
	if r.decode == nil || msg.Replay && json.Valid(msg.Payload) && msg.Payload[0] == '{' {
		return msg.Payload, nil
	}
	return r.decode(msg.Payload)
}

// passes reports whether a payload is only for subscribers. A Protobuf message of nothing but zeros has no bytes.
func (r *rule) passes(payload []byte) bool {
	return r.ignore || len(payload) == 0 && r.kind != kindProtobuf
}
