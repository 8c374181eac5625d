package provision

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// expression is a part of a template: a text, or a list of texts.
type expression struct {
	text string
	list []string // not nil: it is a list
	// make finds the value by the parameters; nil: it is the same for all devices.
	make func(scope) (expression, error)
}

// scope are the parameters of one device.
type scope map[string]string

const (
	// valueBytesMax bounds every value, on the way as well: a function may use a parameter many times.
	valueBytesMax = 8 << 10
	// told stands for a comma that the device has told. Policies see lists where commas are, and a device must not add
	// something to one.
	told = "\x00"
)

// value is what an expression is for a device.
func (e expression) value(s scope) (expression, error) {
	if e.make == nil {
		return e, nil
	}
	return e.make(s)
}

func (e expression) asText(s scope) (string, error) {
	v, err := e.value(s)
	if err == nil && v.list != nil {
		err = errors.New("expected a string, found a list: use Fn::Select to pick an item")
	}
	return v.text, err
}

func (e expression) asList(s scope) ([]string, error) {
	v, err := e.value(s)
	if err == nil && v.list == nil {
		v.list = []string{v.text}
	}
	return v.list, err
}

// function is one of the template's language. It gets its arguments as they are for a device.
type function struct {
	arguments int
	call      func(t *Template, args []expression) (expression, error)
}

var functions = map[string]function{
	"Fn::Join": {2, func(_ *Template, args []expression) (expression, error) {
		items, err := args[1].asList(nil)
		return expression{text: strings.Join(items, args[0].text)}, err
	}},
	"Fn::Select": {2, func(_ *Template, args []expression) (expression, error) {
		items, _ := args[1].asList(nil)
		i, err := strconv.Atoi(args[0].text)
		if err != nil || i < 0 || i >= len(items) {
			return expression{}, fmt.Errorf("Fn::Select: there is no item %q in a list of %d (indexes start at 0)", args[0].text, len(items))
		}
		return expression{text: items[i]}, nil
	}},
	"Fn::Split": {2, func(_ *Template, args []expression) (expression, error) {
		by, text := args[0].text, args[1].text
		if by == "" {
			return expression{}, errors.New("Fn::Split needs a delimiter")
		}
		if strings.Contains(by, ",") {
			text = strings.ReplaceAll(text, told, ",")
		}
		return expression{list: strings.Split(text, by)}, nil
	}},
	"Fn::FindInMap": {3, func(t *Template, args []expression) (expression, error) {
		of := t.mappings
		keys := make([]string, len(args))
		for i := range args {
			keys[i] = strings.ReplaceAll(args[i].text, told, ",")
		}
		if of[keys[0]] == nil || of[keys[0]][keys[1]] == nil {
			return expression{}, fmt.Errorf("Fn::FindInMap: Mappings has no entry for %s.%s", keys[0], keys[1])
		}
		v, ok := of[keys[0]][keys[1]][keys[2]]
		if !ok {
			return expression{}, fmt.Errorf("Fn::FindInMap: Mappings has no entry for %s.%s.%s", keys[0], keys[1], keys[2])
		}
		return v, nil
	}},
}

// compile reads an expression. path says where it is, for those who have to correct it.
func (t *reader) compile(path string, node any) expression {
	switch v := node.(type) {
	case string:
		return expression{text: v}
	case []any:
		items := make([]expression, len(v))
		for i := range v {
			items[i] = t.compile(fmt.Sprintf("%s[%d]", path, i), v[i])
		}
		return t.fold(path, items, func(args []expression) (expression, error) {
			out := make([]string, 0, len(args))
			for i := range args {
				part, _ := args[i].asList(nil)
				out = append(out, part...)
			}
			return expression{list: out}, nil
		})
	case map[string]any:
		if len(v) == 1 {
			for name, argument := range v {
				return t.function(path+"."+name, name, argument)
			}
		}
		t.wrong(path, "must be a string or a single function: use Ref, Fn::Join, Fn::Select, Fn::Split, Fn::Sub or Fn::FindInMap")
	default:
		t.wrong(path, "is %v, not a string: put it in quotes", v)
	}
	return expression{}
}

func (t *reader) function(path, name string, argument any) expression {
	switch name {
	case "Ref":
		parameter, ok := argument.(string)
		if !ok {
			t.wrong(path, "must be a parameter name")
		}
		return t.ref(path, parameter)
	case "Fn::Sub":
		return t.sub(path, argument)
	}
	f, known := functions[name]
	if !known {
		t.wrong(path, "is an unsupported function: use Ref, Fn::Join, Fn::Select, Fn::Split, Fn::Sub or Fn::FindInMap")
		return expression{}
	}
	list, ok := argument.([]any)
	if !ok || len(list) != f.arguments {
		t.wrong(path, "requires a list of %d arguments", f.arguments)
		return expression{}
	}
	args := make([]expression, len(list))
	for i := range list {
		if n, ok := number(list[i]); ok && name == "Fn::Select" && i == 0 {
			list[i] = n
		}
		args[i] = t.compile(fmt.Sprintf("%s[%d]", path, i), list[i])
	}
	return t.fold(path, args, func(args []expression) (expression, error) {
		for i := range args {
			if last := i == len(args)-1; args[i].list != nil && (!last || name == "Fn::Split" || name == "Fn::FindInMap") {
				return expression{}, fmt.Errorf("%s: argument %d is a list, expected a string", name, i+1)
			}
		}
		return f.call(t.Template, args)
	})
}

func (t *reader) ref(path, parameter string) expression {
	if _, ok := t.parameters[parameter]; !ok && !strings.HasPrefix(parameter, pseudo) {
		t.wrong(path, "%q is not declared in Parameters", parameter)
	}
	return expression{make: func(s scope) (expression, error) {
		v, ok := s[parameter]
		if !ok {
			return expression{}, fmt.Errorf("the parameter %s is missing", parameter)
		}
		return expression{text: v}, nil
	}}
}

// sub reads Fn::Sub: a text with ${Name} in it, alone or in a list with values for some of the names.
func (t *reader) sub(path string, argument any) expression {
	text, ok := argument.(string)
	own := map[string]expression{}
	if list, isList := argument.([]any); isList && len(list) == 2 {
		values, isMap := list[1].(map[string]any)
		text, ok = list[0].(string)
		ok = ok && isMap
		for name, v := range values {
			own[name] = t.compile(path+"[1]."+name, v)
		}
	}
	if !ok {
		t.wrong(path, "requires a string, or a list of a string and its variables")
		return expression{}
	}
	var parts []expression
	for text != "" {
		before, rest, found := strings.Cut(text, "${")
		parts = append(parts, expression{text: before})
		if !found {
			break
		}
		name, after, closed := strings.Cut(rest, "}")
		literal, escaped := strings.CutPrefix(name, "!")
		switch v, mine := own[name]; {
		case !closed:
			t.wrong(path, "has a ${ without a closing }")
			return expression{}
		case escaped:
			parts = append(parts, expression{text: "${" + literal + "}"})
		case mine:
			parts = append(parts, v)
		default:
			parts = append(parts, t.ref(path, name))
		}
		text = after
	}
	return t.fold(path, parts, func(args []expression) (expression, error) {
		var b strings.Builder
		for i := range args {
			if args[i].list != nil {
				return expression{}, errors.New("Fn::Sub: a variable is a list, expected a string")
			}
			b.WriteString(args[i].text)
		}
		return expression{text: b.String()}, nil
	})
}

// fold applies a function to arguments: now if they are the same for all devices, so that its mistakes are found when
// the template is stored, and else for each device.
func (t *reader) fold(path string, args []expression, call func([]expression) (expression, error)) expression {
	apply := func(args []expression) (expression, error) {
		v, err := call(args)
		size := len(v.text)
		for _, item := range v.list {
			size += len(item)
		}
		if size > valueBytesMax {
			err = fmt.Errorf("a value is longer than %d bytes", valueBytesMax)
		}
		return v, err
	}
	if !slices.ContainsFunc(args, func(e expression) bool { return e.make != nil }) {
		v, err := apply(args)
		if err != nil {
			t.wrong(path, "%v", err)
		}
		return v
	}
	return expression{make: func(s scope) (expression, error) {
		values := make([]expression, len(args))
		for i := range args {
			var err error
			if values[i], err = args[i].value(s); err != nil {
				return expression{}, err
			}
		}
		return apply(values)
	}}
}

// number is an index that is not in quotes.
func number(node any) (string, bool) {
	switch v := node.(type) {
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64), true
	case uint64:
		return strconv.FormatUint(v, 10), true
	}
	return "", false
}
