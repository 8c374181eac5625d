package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// Expressions of package filter, as pages put them together.

// quoted is a text as a value, or as the name of an attribute.
func quoted(text string) string { return dashboard.Quote(text) }

// allOf holds if all do that are not empty.
func allOf(expressions ...string) string {
	if expressions = slices.DeleteFunc(expressions, func(e string) bool { return e == "" }); len(expressions) < 2 {
		return strings.Join(expressions, "")
	}
	return "(" + strings.Join(expressions, ") and (") + ")"
}

// checkExpression judges what somebody has typed before it is joined to others, so that the place of a mistake is the one in the field.
func checkExpression(text string) error {
	if text == "" {
		return nil
	}
	if _, err := filter.Parse(text, time.Now()); err != nil {
		return failure(http.StatusBadRequest, "%v", err)
	}
	return nil
}

// mistyped reports whether an error is about what a visitor has typed.
func mistyped(err error) bool { return err != nil && problemOf(err).Status == http.StatusBadRequest }

func withAttribute(key, value string) string {
	return "attributes." + quoted(key) + " = " + quoted(value)
}

// devicesWhere is the address of the devices that an expression selects.
func devicesWhere(expression string) string { return "/devices?where=" + url.QueryEscape(expression) }
