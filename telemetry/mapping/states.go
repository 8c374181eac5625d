package mapping

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/sluice-iot/sluice/telemetry"
)

// foundText adds a text that `all` has found, or says why it is skipped. Nobody has chosen these texts, so credentials
// and texts that differ in every message are kept out.
func (c *context) foundText(name string, keys []string, text string) (why string) {
	const remedy = ": list it under values to store it"
	switch {
	case c.rule.inTemplate(keys):
		return ""
	case c.numbersOnly:
		return "the payload is too large with its texts: split it, or use leave_out"
	case len(name) > telemetry.NameBytesMax:
		return "the name is too long"
	}
	c.foundTexts = true
	switch lastWord(name) {
	case "password", "passwd", "pass", "pwd", "secret", "token", "key", "apikey", "appkey", "psk", "pin", "auth", "authorization":
		return "may be a credential" + remedy
	case "payload", "raw", "hex", "bytes", "base64":
		return "looks like encoded data" + remedy
	case "unit", "units", "ssid", "bssid", "ip", "host", "hostname", "url", "manufacturer", "vendor", "description", "device":
		c.attributes = append(c.attributes, telemetry.Attribute{Key: name, Value: text})
		return ""
	}
	switch {
	case isClock(text):
		return "looks like a time"
	case (strings.HasPrefix(text, "{") || strings.HasPrefix(text, "[")) && gjson.Valid(text):
		return "looks like encoded data" + remedy
	}
	c.state(name, text)
	return ""
}

// state adds a text, which the scanner stores as a state and as an attribute.
func (c *context) state(name, text string) {
	c.texts++
	c.add(reading{name: name, text: text, v: telemetry.Value{Kind: telemetry.KindText}})
}

// lastWord returns the last word of a name in snake case or camel case, in lower case.
func lastWord(name string) string {
	name = name[strings.LastIndexAny(name, "._-/ ")+1:]
	for i := len(name) - 1; i > 0; i-- {
		if name[i]-'A' <= 'Z'-'A' && name[i-1]-'a' <= 'z'-'a' {
			return strings.ToLower(name[i:])
		}
	}
	return strings.ToLower(name)
}

// isClock reports whether a text is a timestamp, a time of day, or a duration such as Tasmota's 0T00:10:11.
func isClock(text string) bool {
	return len(text) >= len("0:00") && strings.Contains(text, ":") && strings.Trim(text, "0123456789:.,+-/ TZ") == ""
}
