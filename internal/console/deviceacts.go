package console

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// backToDevice leads to the page on which a form was.
func backToDevice(v *visit, notice string, err error) (answer, error) {
	if err != nil {
		return nil, err
	}
	return seeOther{to: localPath(v.r.PostFormValue("back"), "/devices/"+url.PathEscape(v.r.PathValue("id"))), notice: notice}, nil
}

func maintainDevice(v *visit) (answer, error) {
	id, length := v.r.PathValue("id"), v.r.PostFormValue("for")
	if length == "end" {
		return backToDevice(v, "Maintenance of "+id+" has ended.", v.api.EndMaintenance(v.ctx(), id))
	}
	d, err := duration.Parse(length)
	if err != nil {
		return nil, failure(http.StatusBadRequest, "Invalid maintenance duration %.40q: use a value such as 4h or 7d.", length)
	}
	return backToDevice(v, id+" will raise no alerts for "+length+".", v.api.Maintain(v.ctx(), id, time.Now().Add(d)))
}

func setAttribute(v *visit) (answer, error) {
	id, key := v.r.PathValue("id"), strings.TrimSpace(v.r.PostFormValue("key"))
	current, etag, err := v.api.Attributes(v.ctx(), id)
	if err != nil && !errors.Is(err, v1.ErrNotFound) {
		return nil, err
	}
	all := map[string]string{}
	maps.Copy(all, current)
	all[key] = strings.TrimSpace(v.r.PostFormValue("value"))
	_, _, err = v.api.PutAttributes(v.ctx(), id, all, client.Precondition{IfMatch: etag})
	return backToDevice(v, "The attribute "+key+" is set.", err)
}

func desireOfDevice(v *visit) (answer, error) {
	var desired map[string]json.RawMessage
	if err := json.Unmarshal([]byte(v.r.PostFormValue("desired")), &desired); err != nil || len(desired) == 0 {
		return nil, failure(http.StatusBadRequest, `The desired state must be a non-empty JSON object, such as {"on": true}. Nothing was changed. Go back and correct it.`)
	}
	update, err := json.Marshal(map[string]any{"state": map[string]any{"desired": desired}})
	if err != nil {
		return nil, err
	}
	s, err := v.api.UpdateShadow(v.ctx(), client.ShadowID{Device: v.r.PathValue("id"), Name: v.r.PostFormValue("shadow")}, update, nil)
	return backToDevice(v, "The shadow is at version "+strconv.FormatUint(s.Version, 10)+".", err)
}

func commandDevice(v *visit) (answer, error) {
	r := v1.CommandRequest{ID: v.r.PostFormValue("command"), Name: strings.TrimSpace(v.r.PostFormValue("name"))}
	if payload := strings.TrimSpace(v.r.PostFormValue("payload")); payload != "" {
		if err := json.Unmarshal([]byte(payload), &r.Payload); err != nil {
			return nil, failure(http.StatusBadRequest, "The payload is not valid JSON (%v). Nothing was sent. Go back and correct it, or leave it empty.", err)
		}
	}
	_, err := v.api.SendCommand(v.ctx(), v.r.PathValue("id"), r)
	return backToDevice(v, "Command queued. It expires in one hour.", err)
}

func cancelCommand(v *visit) (answer, error) {
	_, err := v.api.CancelCommand(v.ctx(), v.r.PathValue("id"), v.r.PathValue("command"), false)
	return backToDevice(v, "Command canceled.", err)
}

func revokeCredential(v *visit) (answer, error) {
	return backToDevice(v, "Credential revoked.", v.api.Revoke(v.ctx(), v.r.PathValue("id"), v.r.PathValue("credential")))
}
