package console

import (
	"net/url"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const readingsListed = 100

// history is the table of a device's readings, including text states and bad values.
type history struct {
	v1.ReadingList
	ID string
	To *v1.Time
}

func listReadings(v *visit) (answer, error) {
	h, asked := history{ID: v.r.PathValue("id")}, v.r.URL.Query()
	var err error
	h.To, _ = timeOf(withoutEmpty(asked), "to") // the API reports an invalid one
	h.ReadingList, err = get[v1.ReadingList](v, "/api/v1/devices/"+url.PathEscape(h.ID)+"/readings", url.Values{
		"sensor": {asked.Get("sensor")}, "to": {asked.Get("to")}, "cursor": {asked.Get("cursor")},
		"include": {"text,bad"}, "order": {"desc"}, "limit": {strconv.Itoa(readingsListed)},
	})
	return view{template: "readings", title: "Readings of " + h.ID, data: h}, err
}
