package publish

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

// The headers in which Publish of AWS IoT Core has properties of MQTT 5.
const (
	userPropertiesHeader  = "X-Amz-Mqtt5-User-Properties"
	correlationDataHeader = "X-Amz-Mqtt5-Correlation-Data"
	payloadFormatHeader   = "X-Amz-Mqtt5-Payload-Format-Indicator"
)

func propertyParams() []*huma.Param {
	header := func(name, doc string) *huma.Param {
		return &huma.Param{Name: name, In: "header", Description: doc, Schema: httpapi.StringSchema()}
	}
	return []*huma.Param{
		httpapi.QueryParam("contentType", "MQTT 5 content type", httpapi.StringSchema()),
		httpapi.QueryParam("responseTopic", "MQTT 5 response topic", httpapi.StringSchema()),
		httpapi.QueryParam("messageExpiry", "MQTT 5 message expiry in seconds", &huma.Schema{Type: huma.TypeInteger}),
		header(userPropertiesHeader, `MQTT 5 user properties: base64 of [{"name":"value"}]`),
		header(correlationDataHeader, "MQTT 5 correlation data in base64"),
		header(payloadFormatHeader, "UNSPECIFIED_BYTES or UTF8_DATA"),
	}
}

// readProperties takes the properties of MQTT 5 from a request to publish.
func readProperties(h http.Header, query url.Values) (p packets.Properties, err error) {
	p.ContentType, p.ResponseTopic = query.Get("contentType"), query.Get("responseTopic")
	if text := query.Get("messageExpiry"); text != "" {
		seconds, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return p, httpapi.Invalidf("invalid messageExpiry %q: want seconds", text)
		}
		p.MessageExpiryInterval = uint32(seconds)
	}
	switch text := h.Get(payloadFormatHeader); text {
	case "", "UNSPECIFIED_BYTES":
	case "UTF8_DATA":
		p.PayloadFormat, p.PayloadFormatFlag = 1, true
	default:
		return p, httpapi.Invalidf("invalid payloadFormatIndicator %q: want UNSPECIFIED_BYTES or UTF8_DATA", text)
	}
	if p.CorrelationData, err = base64.StdEncoding.DecodeString(h.Get(correlationDataHeader)); err != nil {
		return p, httpapi.Invalidf("invalid correlationData: want base64")
	}
	p.User, err = readUserProperties(h.Get(userPropertiesHeader))
	return p, err
}

func readUserProperties(header string) (out []packets.UserProperty, err error) {
	if header == "" {
		return nil, nil
	}
	text, err := base64.StdEncoding.DecodeString(header)
	// Some SDKs encode the argument as JSON even if it is JSON text already.
	if inner := ""; err == nil && json.Unmarshal(text, &inner) == nil {
		text = []byte(inner)
	}
	var list []map[string]string
	if err != nil || json.Unmarshal(text, &list) != nil {
		return nil, httpapi.Invalidf(`invalid userProperties: want a list such as [{"name":"value"}]`)
	}
	for _, pairs := range list {
		for _, name := range slices.Sorted(maps.Keys(pairs)) {
			out = append(out, packets.UserProperty{Key: name, Val: pairs[name]})
		}
	}
	return out, nil
}
