package console

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
)

// A client id is any text, including "..", so it is a parameter instead of a path segment.
func clientPages() []page {
	return []page{
		{pattern: "GET /clients", role: rbac.Viewer, title: "MQTT clients", handle: listClients},
		{pattern: "POST /clients", role: rbac.Operator, title: "MQTT clients", handle: disconnectClient},
	}
}

type clientPage struct {
	v1.MQTTClient
	Diagnosis section[v1.Diagnosis]
}

func listClients(v *visit) (answer, error) {
	query := v.r.URL.Query()
	if id := query.Get("id"); id != "" {
		c, err := v.api.MQTTClient(v.ctx(), id)
		data := clientPage{c, diagnose(v, id)}
		if errors.Is(err, v1.ErrNotFound) && len(observed(data.Diagnosis.Value.Reasons)) > 0 {
			return seeOther{to: diagnosisPath(id), notice: "Client " + id + " has no session."}, nil
		}
		return view{template: "client", title: "Client " + clip(80, visible(id)), data: data}, err
	}
	var data struct {
		v1.MQTTClientList
		Problem   string
		Connected string // the total, in words
		Busiest   []v1.BusyClient
		Addresses []v1.BusyAddress
	}
	live, liveErr := getWithin[v1.Live](v, extraMax, "/api/v1/live", url.Values{"devices": {strconv.Itoa(shortListMax)}}) // the list does not depend on it
	switch {
	case liveErr != nil:
	case live.Partial:
		data.Connected = "at least " + count(live.Clients) + " connected"
	default:
		data.Connected = count(live.Clients) + " connected"
	}
	data.Busiest = live.ClientsBy(query.Get("by"))
	data.Busiest = data.Busiest[:min(len(data.Busiest), shortListMax)]
	data.Addresses = live.BusiestAddresses
	var err error
	data.MQTTClientList, err = get[v1.MQTTClientList](v, "/api/v1/clients", url.Values{
		"contains": {strings.TrimSpace(query.Get("q"))}, "connected": {query.Get("connected")}, "address": {strings.TrimSpace(query.Get("address"))},
		"cursor": {query.Get("cursor")}, "limit": {strconv.Itoa(rowsMax)},
	})
	if mistyped(err) {
		data.Problem = detail(err)
		return view{template: "clients", data: data, status: http.StatusBadRequest}, nil
	}
	return view{template: "clients", data: data}, err
}

func disconnectClient(v *visit) (answer, error) {
	id := v.r.URL.Query().Get("id")
	switch act := v.r.PostForm.Get("do"); act {
	case "disconnect":
		_, err := v.api.Disconnect(v.ctx(), id)
		return seeOther{to: "/clients", notice: "Client " + id + " was disconnected."}, err
	case "end":
		_, err := v.api.EndSession(v.ctx(), id)
		return seeOther{to: "/clients", notice: "The session of " + id + " was deleted."}, err
	default:
		return nil, unknownAct(act, "disconnect or end")
	}
}
