package commands

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/fxamacker/cbor/v2"

	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
)

// Codes of AWS for a report that is not understood.
const (
	invalidJSON    = "InvalidJson"
	invalidRequest = "InvalidRequest"
)

const statusRule = "use IN_PROGRESS, SUCCEEDED, FAILED, REJECTED or TIMED_OUT"

// cborMode reads maps as JSON has them. Its options are valid.
var cborMode, _ = cbor.DecOptions{DefaultMapType: reflect.TypeFor[map[string]any]()}.DecMode()

func refuse(code, format string, args ...any) commandstate.Refusal {
	return commandstate.Refusal{Code: code, Message: fmt.Sprintf(format, args...)}
}

// decodeReport reads the message of a device. Members that are not known are ignored: each SDK adds some.
func decodeReport(payload []byte, isCBOR bool) (report commandstate.Report, _ commandstate.Refusal) {
	message, err := decodeObject(payload, isCBOR)
	if err != nil {
		return report, refuse(invalidJSON, `the report must be an object such as {"status":"SUCCEEDED"}: %.200v`, err)
	}
	name, _ := message["status"].(string)
	status, ok := commandstate.ParseStatus(name)
	switch {
	case message["status"] == nil:
		return report, refuse(invalidRequest, "the report has no status: %s", statusRule)
	case !ok || !status.Reportable():
		return report, refuse(invalidRequest, "a device cannot report the status %.64q: %s", fmt.Sprint(message["status"]), statusRule)
	}
	report.Status = status
	switch reason := message["statusReason"].(type) {
	case nil:
	case string:
		report.Reason = reason
	case map[string]any:
		report.Code, report.Reason = text(reason["reasonCode"]), text(reason["reasonDescription"])
	default:
		return report, refuse(invalidRequest, "statusReason must be an object with reasonCode and reasonDescription")
	}
	// What a device has done counts more than the end of its explanation.
	report.Code, report.Reason = shorten(report.Code, commandstate.CodeBytesMax), shorten(report.Reason, commandstate.ReasonBytesMax)
	if result := message["result"]; result != nil {
		var b bytes.Buffer
		enc := json.NewEncoder(&b)
		enc.SetEscapeHTML(false)
		if err := enc.Encode(plain(result)); err != nil {
			return report, refuse(invalidRequest, "the result cannot be represented as JSON: %.200v", err)
		}
		if report.Result = bytes.TrimSpace(b.Bytes()); len(report.Result) > commandstate.ResultBytesMax {
			return report, refuse(invalidRequest, "the result is %d bytes, the limit is %d", len(report.Result), commandstate.ResultBytesMax)
		}
	}
	return report, commandstate.Refusal{}
}

func decodeObject(payload []byte, isCBOR bool) (object map[string]any, err error) {
	switch {
	case len(payload) == 0:
		return nil, nil
	case isCBOR:
		err = cborMode.Unmarshal(payload, &object)
		return object, err
	}
	dec := json.NewDecoder(bytes.NewReader(bytes.TrimRight(payload, "\x00"))) // firmware in C sends the end of its string
	dec.UseNumber()
	if err := dec.Decode(&object); err != nil {
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("unexpected trailing data")
	}
	return object, nil
}

func text(v any) string {
	if v == nil {
		return ""
	}
	return fmt.Sprint(v)
}

// shorten cuts a text that has more bytes, and shows it.
func shorten(s string, most int) string {
	if len(s) <= most {
		return s
	}
	end := most - len("...")
	for end > 0 && !utf8.RuneStart(s[end]) {
		end--
	}
	return s[:end] + "..."
}

// plain takes the members of a result out of the types of AWS: {"door":{"S":"open"}} is {"door":"open"}. Bytes stay
// {"BIN":base64}, and whatever has another form stays as it is.
func plain(result any) any {
	members, _ := result.(map[string]any)
	for name, member := range members {
		if value, ok := untyped(member); ok {
			members[name] = value
		}
	}
	return result
}

func untyped(member any) (value any, ok bool) {
	typed, _ := member.(map[string]any)
	kind := ""
	for k, v := range typed {
		if v == nil { // some serialisers write all three
			continue
		}
		if value != nil {
			return nil, false
		}
		kind, value = strings.ToUpper(k), v
	}
	switch v := value.(type) {
	case string:
		if kind == "BIN" {
			return map[string]string{"BIN": v}, true
		}
		return v, kind == "S"
	case bool:
		return v, kind == "B"
	case []byte:
		return map[string]string{"BIN": base64.StdEncoding.EncodeToString(v)}, kind == "BIN"
	case []any: // the SDK for Java writes bytes as numbers with a sign
		b, ok := octets(v)
		return map[string]string{"BIN": base64.StdEncoding.EncodeToString(b)}, ok && kind == "BIN"
	}
	return nil, false
}

func octets(list []any) (b []byte, ok bool) {
	for _, v := range list {
		number, _ := v.(json.Number)
		n, err := number.Int64()
		if err != nil || n < -128 || n > 255 {
			return nil, false
		}
		b = append(b, byte(n))
	}
	return b, true
}
