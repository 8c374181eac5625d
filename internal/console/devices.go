package console

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	devicesShown    = 50
	attributesShown = 3 // of each in the list
)

func devicePages() []page {
	return []page{
		{pattern: "GET /devices", role: rbac.Viewer, title: "Devices", handle: listDevices},
		{pattern: "GET /device-count", role: rbac.Viewer, handle: countDevices},
		{pattern: "GET /devices/{id}", role: rbac.Viewer, title: "Device", handle: showDevice},
		{pattern: "GET /devices/{id}/series", role: rbac.Viewer, handle: readSeries},
		{pattern: "GET /devices/{id}/forecast", role: rbac.Viewer, handle: readForecast},
		{pattern: "GET /devices/{id}/readings", role: rbac.Viewer, title: "Readings", handle: listReadings},
		{pattern: "POST /devices/{id}/maintenance", role: rbac.Operator, title: "Device", handle: maintainDevice},
		{pattern: "POST /devices/{id}/attributes", role: rbac.Operator, title: "Device", handle: setAttribute},
		{pattern: "POST /devices/{id}/shadow", role: rbac.Operator, title: "Device", handle: desireOfDevice},
		{pattern: "POST /devices/{id}/commands", role: rbac.Operator, title: "Device", handle: commandDevice},
		{pattern: "POST /devices/{id}/commands/{command}/cancel", role: rbac.Operator, title: "Device", handle: cancelCommand},
		{pattern: "POST /devices/{id}/credentials/{credential}/revoke", role: rbac.Operator, title: "Device", handle: revokeCredential},
	}
}

// deviceFilter is one of the usual questions, for those who do not know expressions.
type deviceFilter struct{ Name, Label, Where string }

var deviceFilters = []deviceFilter{
	{"", "All devices", ""},
	{"anomaly", "With an open alert", "anomaly"},
	{"recent", "Seen in the last hour", `last_seen >= -1h and state != "made"`},
	{"silent", "Silent", ""},
	{"made", "Never seen", `state = "made"`},
	{"suspended", "Suspended", `state = "suspended"`},
	{"retired", "Retired", `state = "retired"`},
}

type deviceList struct {
	Filters  []deviceFilter
	Orders   []deviceOrder
	Filtered bool
	Problem  string // with what was typed
	IDsOnly  bool   // the search has not looked at attributes
	Exact    string // a device with the very id that is searched, which is not on this page
	Rows     []deviceRow
	Next     string
	SortedBy string      // without the direction
	Count    string      // where the number of all is to be had; "" if they are all here
	Missing  []v1.Reason // of the IDs that match the search, but are no devices
}

type deviceRow struct {
	v1.Device
	Shown []telemetry.Attribute
	More  int // attributes

	Connected  bool // an MQTT client with its ID is
	Values     []v1.Reading
	MoreValues int
}

func listDevices(v *visit) (answer, error) {
	query := v.r.URL.Query()
	search, show, typed := strings.TrimSpace(query.Get("q")), query.Get("show"), strings.TrimSpace(query.Get("where"))
	data := deviceList{Filters: deviceFilters, Orders: deviceOrders, Filtered: search+show+typed != ""}
	i := slices.IndexFunc(deviceFilters, func(f deviceFilter) bool { return f.Name == show })
	if i < 0 {
		data.Problem = "Unknown filter " + strconv.Quote(show) + ": choose one under Show."
		return view{template: "devices", data: data, status: http.StatusBadRequest}, nil
	}
	var list v1.DeviceList
	selected := url.Values{"search": {search}, "where": {typed}, "registered": {"true"}}
	if show == "silent" { // no expression can say that
		selected.Set("silent", "true")
	}
	ask := func() (err error) {
		q := maps.Clone(selected)
		q.Set("limit", strconv.Itoa(devicesShown))
		q.Set("sort", query.Get("sort"))
		q.Set("cursor", query.Get("cursor"))
		list, err = get[v1.DeviceList](v, "/api/v1/devices", q)
		return err
	}
	err := checkExpression(typed)
	if err == nil {
		selected.Set("where", allOf(typed, deviceFilters[i].Where))
		err = ask()
	}
	if errors.Is(err, v1.ErrConflict) && search != "" { // during an upgrade
		selected = url.Values{"where": {allOf(selected.Get("where"), "id like "+quoted("*"+search+"*"))}}
		data.IDsOnly, err = true, ask()
	}
	switch {
	case mistyped(err):
		data.Problem = detail(err)
		return view{template: "devices", data: data, status: http.StatusBadRequest}, nil
	case err != nil:
		return nil, err
	}
	for i := range list.Devices {
		data.Rows = append(data.Rows, rowOf(&list.Devices[i], search))
	}
	data.SortedBy = strings.TrimPrefix(query.Get("sort"), "-")
	addPresent(v, data.Rows)
	if search != "" && query.Get("cursor") == "" {
		data.Missing = searchMissing(v, search, list.Devices)
	}
	if data.Next = list.Next; list.Next != "" || query.Get("cursor") != "" {
		data.Count = "/device-count?" + selected.Encode()
	}
	if list.Next != "" && telemetry.ValidDeviceID(search) && search > list.Devices[len(list.Devices)-1].ID {
		if d, err := v.api.DeviceHealth(v.ctx(), search); err == nil {
			data.Exact = d.ID
		}
	}
	return view{template: "devices", data: data}, nil
}

// rowOf shows first the attributes for which a device was found, then its model, site and groups.
func rowOf(d *v1.Device, search string) deviceRow {
	words := strings.Fields(strings.ToLower(search))
	rank := func(a telemetry.Attribute) int {
		switch value := strings.ToLower(a.Value); {
		case slices.ContainsFunc(words, func(w string) bool { return strings.Contains(value, w) }):
			return 0
		case a.Key == modelAttribute || a.Key == "site" || a.Key == telemetry.FleetGroup:
			return 1
		}
		return 2
	}
	all := sortedAttributes(d.Attributes)
	slices.SortStableFunc(all, func(a, b telemetry.Attribute) int { return cmp.Compare(rank(a), rank(b)) })
	shown := min(len(all), attributesShown)
	return deviceRow{Device: *d, Shown: all[:shown], More: len(all) - shown}
}

func sortedAttributes(of map[string]string) (out []telemetry.Attribute) {
	for _, key := range slices.Sorted(maps.Keys(of)) {
		out = append(out, telemetry.Attribute{Key: key, Value: of[key]})
	}
	return out
}

// countDevices is asked by a page that has been shown: a count looks at every device, the first of a list need not.
func countDevices(v *visit) (answer, error) {
	count, err := get[v1.DeviceCount](v, "/api/v1/device-count", v.r.URL.Query())
	return asJSON{count}, err
}
