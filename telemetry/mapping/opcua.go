package mapping

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// opcua reads the JSON encoding of OPC UA PubSub (OPC 10000-14), with or without headers, and the samples of OPC Publisher.
func opcua(m *Message, out *telemetry.Builder) error {
	text, err := telemetry.CheckJSON(m.Payload)
	if err != nil {
		return err
	}
	r := uaReader{Message: m}
	if err := r.message(gjson.ParseBytes(text), uaHeader{device: m.Device, time: telemetry.NoTime}, 0); err != nil {
		return err
	}
	r.out.AppendTo(out)
	return nil
}

type uaReader struct {
	*Message
	out telemetry.Moments
}

// uaHeader is what a value inherits from the objects around it.
type uaHeader struct {
	device, name string
	time         int64
	status       telemetry.Status
	isSample     bool // the message has one value instead of named fields
	isString     bool // declared as one; 64-bit integers are JSON strings too
}

const uaString = 12 // the built-in type

// uaNameBytesMax bounds a prefix that all fields below it repeat. The scanner skips and reports shorter invalid names.
const uaNameBytesMax = 4 * telemetry.NameBytesMax

var errUANesting = fmt.Errorf("OPC UA message is nested more than %d levels deep", nestingMax)

func (r *uaReader) message(v gjson.Result, h uaHeader, depth int) (err error) {
	switch {
	case depth > nestingMax:
		return errUANesting
	case v.IsArray():
		v.ForEach(func(_, one gjson.Result) bool {
			err = r.message(one, h, depth+1)
			return err == nil
		})
		return err
	case !v.IsObject():
		return errors.New("OPC UA message is not a JSON object")
	}
	if id := firstMember(v, "PublisherId", "ApplicationUri", "EndpointUrl"); h.device == "" && id.Exists() {
		h.device = telemetry.DeviceIDOf(spelling(id))
	}
	switch member(v, "MessageType").Str {
	case "ua-metadata", "ua-keepalive", "ua-status", "ua-connection", "ua-application", "ua-endpoints":
		return nil
	}
	if messages := member(v, "Messages"); messages.Type == gjson.JSON {
		return r.message(messages, h, depth+1)
	}
	return r.dataSet(v, h)
}

func (r *uaReader) dataSet(v gjson.Result, h uaHeader) error {
	if !telemetry.ValidDeviceID(h.device) {
		return errors.New("OPC UA message has no usable PublisherId: add device: to the rule")
	}
	fields, node, writer := member(v, "Payload"), member(v, "NodeId"), firstMember(v, "DataSetWriterName", "DataSetWriterId")
	switch {
	case node.Str != "" && member(v, "Value").Exists(): // a sample, whose DisplayName need not be unique
		h.name, h.isSample, fields = node.Str, true, member(v, "Value")
	case fields.IsObject() || writer.Exists():
		h.name = spelling(writer)
	default:
		return r.value(v, h, 0)
	}
	if err := r.annotate(&h, v); err != nil || !fields.Exists() {
		return err
	}
	return r.value(fields, h, 0)
}

// annotate takes the time and status of a header or DataValue.
func (r *uaReader) annotate(h *uaHeader, v gjson.Result) error {
	if code := firstMember(v, "StatusCode", "Status"); code.Exists() {
		var ok bool
		if h.status, ok = opcUAQuality(code); !ok {
			return fmt.Errorf("%s is not an OPC UA status code", shown(spelling(code)))
		}
	}
	for _, key := range [...]string{"Timestamp", "ServerTimestamp", "SourceTimestamp"} {
		at := member(v, key)
		if at.Type == gjson.Null || isClock(at.Str) && at.Str < "1970" { // a null DateTime is in the year 1 or 1601
			continue
		}
		t, known, ok := telemetry.TimeOf([]byte(at.Raw), nil, r.Received)
		if !ok {
			return fmt.Errorf("%s %s is not a valid time", key, shown(spelling(at)))
		}
		if known || max(t, h.time) < telemetry.UptimeMax {
			h.time = t
		}
	}
	return nil
}

// value adds a DataValue, Variant, structure, array or scalar.
func (r *uaReader) value(v gjson.Result, h uaHeader, depth int) (err error) {
	switch {
	case depth > nestingMax:
		return errUANesting
	case len(h.name) > uaNameBytesMax:
		return fmt.Errorf("field name %s is too long", shown(h.name))
	case (depth > 0 || h.isSample) && isUAWrapper(v):
		if depth == 1 && firstMember(v, "SourceTimestamp", "ServerTimestamp").Exists() {
			h.status = telemetry.StatusGood // the data set's status only summarizes those of its DataValues
		}
		if err := r.annotate(&h, v); err != nil {
			return err
		}
		typ := firstMember(v, "UaType", "Type")
		h.isString = typ.Num == uaString || typ.Str == "String"
		return r.value(firstMember(v, "Value", "Body"), h, depth+1)
	case v.IsObject():
		v.ForEach(func(k, one gjson.Result) bool {
			inner := h
			inner.name = join(h.name, k.Str)
			err = r.value(one, inner, depth+1)
			return err == nil
		})
	case h.isString && v.Type == gjson.String:
		r.out.State(h.device, h.time, h.name, v.Str, h.status)
	default:
		r.out.Qualified(h.device, h.time, h.name, cmp.Or(v.Raw, "null"), "", h.status)
	}
	return err
}

// isUAWrapper reports whether v is a DataValue or Variant, as opposed to a structure.
func isUAWrapper(v gjson.Result) (is bool) {
	v.ForEach(func(k, value gjson.Result) bool {
		switch k.Str {
		case "Value", "Body", "StatusCode", "SourceTimestamp", "ServerTimestamp":
			is = true
		case "Status": // also a common name of a field
			status, _ := opcUAQuality(value)
			is = is || status != telemetry.StatusGood && !value.IsBool()
		case "Type", "UaType", "TypeId", "Encoding", "Dimensions", "SourcePicoseconds", "ServerPicoseconds":
		default:
			is = false
			return false
		}
		return true
	})
	return is
}
