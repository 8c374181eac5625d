package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

// singleName is the name of the setting of a kind that has only one.
const singleName = "default"

// settingEditor is the page of one setting.
type settingEditor struct {
	settingForm
	Stored   v1.Setting // without a spec if the setting does not exist
	TooLarge bool       // Text is only the beginning
	Mistakes []mistake
	Review   *settingReview
}

// openSetting reads a kind and, if it exists, the named setting.
func openSetting(v *visit, name string) (*settingEditor, error) {
	kind := v.r.URL.Query().Get("kind")
	kinds, err := v.api.SettingKinds(v.ctx())
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(kinds, func(k v1.SettingKind) bool { return k.Name == kind })
	if i < 0 {
		return nil, failure(http.StatusNotFound, "There is no kind of setting %.80q. See the Settings page.", kind)
	}
	e := &settingEditor{settingForm: settingForm{Kind: kinds[i], Name: name}}
	if e.Kind.Single {
		e.Name = singleName
	}
	all, err := v.api.Settings(v.ctx(), kind)
	if i := slices.IndexFunc(all, func(s v1.Setting) bool { return s.Name == e.Name }); i >= 0 {
		e.Stored = all[i]
	}
	return e, err
}

func (e *settingEditor) storedDigest() string {
	if e.Stored.Spec == nil {
		return ""
	}
	return digest(e.Stored.Spec)
}

func (e *settingEditor) view(v *visit, status int) answer {
	e.offerSecrets(v, e.Stored.Spec)
	title := "New " + e.Kind.Name
	if e.Kind.Single {
		title = e.Kind.Name
	} else if e.Base != "" {
		title = e.Kind.Name + " " + clip(80, visible(e.Name))
	}
	return view{template: "setting", title: strings.ToUpper(title[:1]) + title[1:], status: status, data: e}
}

// showStored fills the form with the stored setting.
func (e *settingEditor) showStored() (err error) {
	e.Base = e.storedDigest()
	e.Text, err = specText(&e.Kind, e.Stored.Spec)
	if e.TooLarge = len(e.Text) > specBytesMax; e.TooLarge {
		const charactersShown = 4000
		e.Text = clip(charactersShown, e.Text)
	}
	return err
}

func editSetting(v *visit) (answer, error) {
	e, err := openSetting(v, v.r.URL.Query().Get("name"))
	switch {
	case err != nil:
		return nil, err
	case e.Stored.Spec != nil:
		err = e.showStored()
	case e.Name != "" && !e.Kind.Single:
		return nil, failure(http.StatusNotFound, "The %s %.80q does not exist. See the Settings page.", e.Kind.Name, e.Name)
	default:
		e.Text = e.Kind.Example
	}
	return e.view(v, 0), err
}

// changeSetting reviews a change or a deletion. It makes it only if the form confirms that very review.
func changeSetting(v *visit) (answer, error) {
	form := v.r.PostForm
	e, err := openSetting(v, strings.TrimSpace(form.Get("name")))
	if err != nil {
		return nil, err
	}
	e.Text = formText(cmp.Or(form.Get("spec"), form.Get("rules"))) // the second is that of a suggested mapping
	e.Base = form.Get("base")
	act := form.Get("do")
	req, err := e.request(v, act)
	if err == nil {
		e.Review, err = reviewSetting(v, &e.Kind, req)
	}
	if err != nil {
		return e.refuse(v, err)
	}
	if form.Get("reviewed") == "" || act == "review" || e.Review.Change == nil {
		return e.view(v, 0), nil
	}
	if form.Get("reviewed") != e.Review.Digest {
		e.Review.Outdated = true
		return e.view(v, http.StatusConflict), nil
	}
	req.Confirm = len(e.Review.Risks) > 0
	result, err := v.api.Apply(v.ctx(), req)
	if err != nil {
		e.Review = nil
		return e.refuse(v, err)
	}
	v.warnings = result.Warnings
	subject := "The " + e.Kind.Name + " " + e.Name
	if e.Kind.Single {
		subject = "The setting " + e.Kind.Name
	}
	if e.Review.Change.Action == v1.SettingDelete {
		return seeOther{to: "/settings", notice: subject + " was deleted."}, nil
	}
	return seeOther{to: settingPath(e.Kind.Name, e.Name), notice: subject + " was saved."}, nil
}

func (e *settingEditor) request(v *visit, act string) (req v1.ApplyRequest, _ error) {
	switch {
	case act == "delete":
		req.Delete = []v1.SettingID{{Kind: e.Kind.Name, Name: e.Name}}
		return req, e.showStored()
	case act != "review" && act != "apply":
		return req, unknownAct(act, "review, apply or delete")
	}
	if err := cmp.Or(e.readSecrets(v), e.checkBase()); err != nil {
		return req, err
	}
	s, err := e.setting()
	req = v1.ApplyRequest{Settings: []v1.Setting{s}, Secrets: map[string]string{}, Edit: true}
	for variable, value := range e.entered {
		req.Secrets["env:"+variable] = value
	}
	return req, err
}

// checkBase keeps a form from replacing a setting that its user has not seen. The next review compares with the stored setting.
func (e *settingEditor) checkBase() error {
	switch current := e.storedDigest(); {
	case e.Base == current:
		return nil
	case e.Base == "" && !e.Kind.Single:
		return failure(http.StatusConflict, "a %s named %q already exists: choose another name", e.Kind.Name, e.Name)
	default:
		e.Base = current
		return failure(http.StatusConflict, "somebody has changed or deleted this setting since you opened it: review again to see what you would overwrite")
	}
}

// refuse shows the form again, with the line of each mistake.
func (e *settingEditor) refuse(v *visit, err error) (answer, error) {
	p := problemOf(err)
	if p.Status == http.StatusUnauthorized || p.Status == http.StatusForbidden {
		return nil, err
	}
	lines := strings.Split(e.Text, "\n")
	for text := range strings.SplitSeq(p.Detail, "\n") {
		m := mistake{Message: strings.Replace(text, strings.TrimSpace(e.Kind.Name+" "+e.Name)+": ", "", 1)}
		if place := lineOfSpec.FindStringSubmatch(m.Message); place != nil {
			m.Message = strings.TrimPrefix(m.Message, place[0])
			if n, _ := strconv.Atoi(place[1]); n >= 1 && n <= len(lines) {
				m.Message = "line " + place[1] + ": " + m.Message
				m.At = clip(200, strings.TrimSpace(lines[n-1]))
			}
		}
		e.Mistakes = append(e.Mistakes, m)
	}
	return e.view(v, p.Status), nil
}

// Page returns the page that is made for the stored setting, or "".
func (e *settingEditor) Page() string {
	if e.Stored.Spec == nil {
		return ""
	}
	return ownPage(e.Stored.SettingID)
}

func ownPage(id v1.SettingID) string {
	switch id.Kind {
	case "rule":
		return "/rules/edit?rule=" + url.QueryEscape(id.Name)
	case "dashboard":
		return "/dashboards/" + url.PathEscape(id.Name)
	case "receiver":
		return "/notifications#receiver-" + url.PathEscape(id.Name)
	case "group":
		return devicesWhere("group = " + quoted(id.Name))
	}
	return ""
}
