package console

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

// firstReadingsShown are enough to recognize a message.
const firstReadingsShown = 20

// The form is not below /devices/, where any name is a device.
func addDevicePages() []page {
	return []page{
		{pattern: "GET /add-device", role: rbac.Operator, title: "Add a device", section: "/devices", handle: showDeviceForm},
		{pattern: "POST /add-device", role: rbac.Operator, title: "Add a device", section: "/devices", handle: addDevice},
		{pattern: "GET /devices/{id}/connect", role: rbac.Viewer, title: "Connect a device", handle: showConnection},
	}
}

type deviceForm struct {
	ID      string
	Problem string
	Exists  bool
}

type connectPage struct {
	ID      string
	Address string // of this page without its token
	Token   string // only in the response that has created it
	After   v1.Time

	Connection section[v1.DeviceConnection]
	Received   v1.Time // of the latest message after After; 0 while there is none
	Readings   []v1.Reading
	Problems   []v1.Reason
	Unknown    string // why the state of the device is not known
}

func showDeviceForm(v *visit) (answer, error) {
	return view{template: "adddevice", data: deviceForm{ID: v.r.URL.Query().Get("id")}}, nil
}

// addDevice answers without a redirect, so that the token is never in an address or a cookie.
func addDevice(v *visit) (answer, error) {
	form := deviceForm{ID: strings.TrimSpace(v.r.PostForm.Get("id"))}
	if form.Problem = httpapi.CheckDeviceID(form.ID); form.Problem != "" {
		return view{template: "adddevice", data: form, status: http.StatusBadRequest}, nil
	}
	existing, err := v.api.Device(v.ctx(), form.ID)
	if errors.Is(err, v1.ErrNotFound) { // it may have credentials without having reported
		_, err = v.api.Credentials(v.ctx(), form.ID)
	}
	switch {
	case err != nil && !errors.Is(err, v1.ErrNotFound):
		return nil, err
	case err == nil && v.r.PostForm.Get("existing") != form.ID: // a mistyped ID would let one device report as another
		form.Exists = true
		return view{template: "adddevice", data: form, status: http.StatusConflict}, nil
	}
	made, err := v.api.Register(v.ctx(), []v1.Registration{{Device: form.ID, Token: true}})
	if err != nil {
		return nil, err
	}
	if form.Problem = made[0].Error; form.Problem != "" {
		return view{template: "adddevice", data: form, status: http.StatusUnprocessableEntity}, nil
	}
	p := &connectPage{ID: form.ID, Token: made[0].Token, After: lastMessage(&existing)}
	return p.show(v), nil
}

func showConnection(v *visit) (answer, error) {
	p := &connectPage{ID: v.r.PathValue("id")}
	if problem := httpapi.CheckDeviceID(p.ID); problem != "" {
		return nil, failure(http.StatusBadRequest, "%s", problem)
	}
	after, _ := strconv.ParseInt(v.r.URL.Query().Get("after"), 10, 64) // without it, any message counts
	p.After = v1.Time(after)
	return p.show(v), nil
}

// show cannot fail, because a token is shown only once.
func (p *connectPage) show(v *visit) answer {
	p.Address = "/devices/" + url.PathEscape(p.ID) + "/connect"
	if p.After > 0 {
		p.Address += "?after=" + strconv.FormatInt(int64(p.After), 10)
	}
	if !v.refresh {
		p.Connection.take(v.api.DeviceConnection(v.ctx(), p.ID, false))
	}
	device, err := v.api.Device(v.ctx(), p.ID)
	if err != nil && !errors.Is(err, v1.ErrNotFound) {
		p.Unknown = detail(err)
	}
	if last := lastMessage(&device); last > p.After {
		p.Received = last
		all := device.AllLatest()
		p.Readings = all[:min(len(all), firstReadingsShown)]
	}
	for _, r := range observed(diagnose(v, p.ID).Value.Reasons) {
		if r.Last == 0 || r.Last > p.Received {
			p.Problems = append(p.Problems, r)
		}
	}
	return view{template: "connect", title: "Connect " + p.ID, data: p}
}

// lastMessage returns 0 for a device that has sent no telemetry.
func lastMessage(d *v1.Device) v1.Time {
	if d.Health == nil || d.Health.LastSeen == nil {
		return 0
	}
	return *d.Health.LastSeen
}
