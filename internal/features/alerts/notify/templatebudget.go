package notify

import (
	"context"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"time"
)

// Limits of one execution of a template.
const (
	templateStepsMax = 500_000  // actions and calls: 500 for each alert of the largest batch
	templateBytesMax = 64 << 20 // sum of the results of all calls
	templateDepthMax = 500      // nested blocks and template calls, which use the stack
	templateTimeout  = 5 * time.Second

	formatWidthMax  = 1e6 // of package fmt
	formatExpansion = 6   // the most bytes that a verb prints for one byte
)

var (
	errTemplateSteps = fmt.Errorf("the template takes more than %d steps: shorten its loops or lower max_alerts", templateStepsMax)
	errTemplateValue = fmt.Errorf("the template builds a value of more than %d bytes", bodyBytesMax)
	errTemplateBytes = fmt.Errorf("the template builds more than %d bytes of text: shorten its loops or lower max_alerts", templateBytesMax)
	errTemplateDepth = fmt.Errorf("the template is nested more than %d levels deep", templateDepthMax)
)

// Functions that instrument inserts. They are unknown to the parser, so templates cannot call them.
const (
	funcStep    = "step"
	funcNest    = "nest"
	funcMeasure = "measure"
)

// budgetFuncs returns the functions that enforce the limits of one execution. Package template has no limits of its own.
func budgetFuncs(ctx context.Context) template.FuncMap {
	var steps, depth, bytes int
	step := func(n int) error {
		if steps += n; steps > templateStepsMax {
			return errTemplateSteps
		}
		return ctx.Err()
	}
	return template.FuncMap{
		funcStep: func(n int) (string, error) { return "", step(n) },
		funcNest: func(levels int) (string, error) {
			if depth += levels; depth > templateDepthMax {
				return "", errTemplateDepth
			}
			return "", nil
		},
		funcMeasure: func(result any) (any, error) {
			if v := reflect.ValueOf(result); v.Kind() == reflect.String || v.Kind() == reflect.Slice {
				if v.Len() > bodyBytesMax {
					return nil, errTemplateValue
				}
				if bytes += v.Len(); bytes > templateBytesMax {
					return nil, errTemplateBytes
				}
			}
			return result, step(1)
		},
	}
}

// textFuncs replace the functions whose result can be many times larger than any argument. They refuse before they allocate.
var textFuncs = template.FuncMap{
	"print":    boundedPrint(fmt.Sprint),
	"println":  boundedPrint(fmt.Sprintln),
	"html":     boundedPrint(template.HTMLEscaper),
	"js":       boundedPrint(template.JSEscaper),
	"urlquery": boundedPrint(template.URLQueryEscaper),
	"printf":   boundedPrintf,
	"join":     boundedJoin,
}

// printedSize returns the total size of values as text, and that of the structs and lists among them.
func printedSize(args []any) (total, composite int, err error) {
	for _, arg := range args {
		text, ok := arg.(string)
		if !ok {
			text = fmt.Sprint(arg)
		}
		if total += len(text); total > bodyBytesMax {
			return 0, 0, errTemplateValue
		}
		switch reflect.ValueOf(arg).Kind() {
		case reflect.Pointer, reflect.Struct, reflect.Slice, reflect.Map:
			composite += len(text)
		}
	}
	return total, composite, nil
}

func boundedPrint(format func(...any) string) func(...any) (string, error) {
	return func(args ...any) (string, error) {
		if _, _, err := printedSize(args); err != nil {
			return "", err
		}
		return format(args...), nil
	}
}

// verbOptions matches the flags, width, precision and argument indexes of a verb.
var verbOptions = regexp.MustCompile(`%[-+# .*\[\]0-9]+`)

func boundedPrintf(format string, args ...any) (string, error) {
	total, composite, err := printedSize(args)
	if err != nil {
		return "", err
	}
	verbs := strings.Count(format, "%")
	if verbs > receiverBytesMax/2 { // more than a template can spell out
		return "", errTemplateValue
	}
	copies, padding := 1.0, 0.0
	for _, options := range verbOptions.FindAllString(format, -1) {
		if strings.Contains(options, "[") { // an index repeats arguments
			copies = float64(verbs)
		}
		padding += float64(strings.Count(options, "*")) * formatWidthMax
		for digits := range strings.FieldsFuncSeq(options, func(r rune) bool { return r < '0' || r > '9' }) {
			width, _ := strconv.ParseFloat(digits, 64) // infinite if out of range
			padding += width
		}
	}
	// Each element of a struct or list is padded separately.
	if copies*float64(total)*formatExpansion+padding*float64(1+composite) > formatExpansion*bodyBytesMax {
		return "", errTemplateValue
	}
	return fmt.Sprintf(format, args...), nil
}

func boundedJoin(separator string, list []string) (string, error) {
	if len(list) > 0 && len(separator) > bodyBytesMax/len(list) {
		return "", errTemplateValue
	}
	return strings.Join(list, separator), nil
}
