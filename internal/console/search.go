package console

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	foundMax      = 10
	searchTimeout = 10 * time.Second
)

func searchPages() []page {
	return []page{{pattern: "GET /search", role: rbac.Viewer, title: "Search", handle: searchAll}}
}

// found is the result of a search among one type of things.
type found struct {
	Title   string
	Links   []link
	More    string // address of the full list, if Links is only its beginning
	Problem string
}

func searchAll(v *visit) (answer, error) {
	text := strings.TrimSpace(v.r.URL.Query().Get("q"))
	var all []found
	if text != "" {
		results := make([]found, 4)
		results[0] = findPages(v, text)
		together(
			func() { results[1] = findDevices(v, text) },
			func() { results[2] = findSettings(v, text) },
			func() { results[3] = findClients(v, text) })
		for _, r := range results {
			if len(r.Links) > 0 || r.Problem != "" {
				all = append(all, r)
			}
		}
	}
	return view{template: "search", data: all}, nil
}

func findPages(v *visit, text string) found {
	out := found{Title: "Pages"}
	f := &frame{visit: v}
	for i := range menu {
		for _, entry := range f.allowed(&menu[i]) {
			if strings.Contains(strings.ToLower(entry.Text), strings.ToLower(text)) {
				out.Links = append(out.Links, entry)
			}
		}
	}
	return out
}

// findDevices puts the device with that very ID first, because it may be far down the list.
func findDevices(v *visit, text string) found {
	query := url.Values{"search": {text}, "registered": {"true"}, "limit": {strconv.Itoa(foundMax)}}
	list, err := getWithin[v1.DeviceList](v, searchTimeout, "/api/v1/devices", query)
	out := found{Title: "Devices", Problem: detail(err)}
	if list.Next != "" {
		out.More = "/devices?q=" + url.QueryEscape(text)
	}
	add := func(id string) { out.Links = append(out.Links, link{Path: "/devices/" + url.PathEscape(id), Text: id}) }
	if list.Next != "" && telemetry.ValidDeviceID(text) && text > list.Devices[len(list.Devices)-1].ID {
		if _, err := v.api.DeviceHealth(v.ctx(), text); err == nil {
			add(text)
		}
	}
	for i := range list.Devices {
		add(list.Devices[i].ID)
	}
	return out
}

func findSettings(v *visit, text string) found {
	if v.who.Scope != nil {
		return found{}
	}
	lists, err := readKinds(v, "", text, searchTimeout)
	out := found{Title: "Rules, dashboards and other settings", Problem: detail(err)}
	for _, l := range lists {
		if l.Problem != "" && v.May(l.ReadRole) {
			out.Problem = l.Name + ": " + l.Problem
		}
		for _, s := range l.Settings {
			path := ownPage(s.SettingID)
			if path == "" {
				path = settingPath(s.Kind, s.Name)
			}
			out.Links = append(out.Links, link{Path: path, Text: s.Kind + " " + s.Name})
		}
	}
	if len(out.Links) > foundMax {
		out.Links = out.Links[:foundMax]
		out.More = "/settings?q=" + url.QueryEscape(text)
	}
	return out
}

func findClients(v *visit, text string) found {
	if v.who.Scope != nil {
		return found{}
	}
	list, err := getWithin[v1.MQTTClientList](v, searchTimeout, "/api/v1/clients", url.Values{"contains": {text}, "limit": {strconv.Itoa(foundMax)}})
	out := found{Title: "MQTT clients", Problem: detail(err)}
	if list.Next != "" {
		out.More = "/clients?q=" + url.QueryEscape(text)
	}
	for i := range list.Clients {
		id := list.Clients[i].ID
		out.Links = append(out.Links, link{Path: "/clients?id=" + url.QueryEscape(id), Text: id})
	}
	return out
}
