package main

import (
	"encoding/binary"
	"hash/fnv"

	"github.com/anishathalye/porcupine"
)

// value is a number or a text.
type value struct {
	number int
	text   string
}

type input struct {
	call                    string
	key, expected, argument value
}

type output struct {
	known bool
	found value
}

// absent is what a register holds at first, and what an empty queue answers.
const absent = -2

// The names of the models are those of Hearsay. All states can be compared with ==.
var models = map[string]porcupine.Model{
	"cas-register": {Init: initially(absent), Step: register},
	"kv":           {Init: initially(""), Step: text, Hash: hashed, Partition: by(key)},
	"set":          {Init: initially(false), Step: element, Partition: by(argument)},
	"queue":        {Init: initially(""), Step: queue, Hash: hashed},
	"stack":        {Init: initially(""), Step: stack, Hash: hashed},
	"counter":      {Init: initially(0), Step: counter},
	"mutex":        {Init: initially(false), Step: mutex},
}

func initially(state interface{}) func() interface{} {
	return func() interface{} { return state }
}

// hashed lets Porcupine tell many states apart without comparing them.
func hashed(state interface{}) uint64 {
	hash := fnv.New64a()
	hash.Write([]byte(state.(string)))
	return hash.Sum64()
}

func register(state, in, out interface{}) (bool, interface{}) {
	held, asked, answer := state.(int), in.(input), out.(output)
	if asked.call == "write" {
		return true, asked.argument.number
	}
	if answer.known && answer.found.number != held {
		return false, state
	}
	if asked.call == "cas" && asked.expected.number == held {
		return true, asked.argument.number
	}
	return true, state
}

func text(state, in, out interface{}) (bool, interface{}) {
	held, asked, answer := state.(string), in.(input), out.(output)
	switch asked.call {
	case "write":
		return true, asked.argument.text
	case "append":
		return true, held + asked.argument.text
	}
	return !answer.known || answer.found.text == held, state
}

// element models one element of a set; the state says whether it is present.
func element(state, in, out interface{}) (bool, interface{}) {
	there, asked, answer := state.(bool), in.(input), out.(output)
	if asked.call == "add" {
		return true, true
	}
	right := !answer.known || (answer.found.number == 1) == there
	return right, there && asked.call != "remove"
}

func key(asked input) value      { return asked.key }
func argument(asked input) value { return asked.argument }

// by divides a history into the operations on each object.
func by(object func(input) value) func([]porcupine.Operation) [][]porcupine.Operation {
	return func(history []porcupine.Operation) [][]porcupine.Operation {
		parts := map[value][]porcupine.Operation{}
		for _, operation := range history {
			name := object(operation.Input.(input))
			parts[name] = append(parts[name], operation)
		}
		var all [][]porcupine.Operation
		for _, part := range parts {
			all = append(all, part)
		}
		return all
	}
}

// The state of a queue or stack is a string with eight bytes per element.
const size = 8

func queue(state, in, out interface{}) (bool, interface{}) {
	held := state.(string)
	if len(held) < size {
		return dequeued("", "", held, in, out)
	}
	return dequeued(held[:size], held[size:], held, in, out)
}

func stack(state, in, out interface{}) (bool, interface{}) {
	held := state.(string)
	if len(held) < size {
		return dequeued("", "", held, in, out)
	}
	return dequeued(held[len(held)-size:], held[:len(held)-size], held, in, out)
}

func dequeued(next, rest, held string, in, out interface{}) (bool, interface{}) {
	asked, answer := in.(input), out.(output)
	if asked.call == "enqueue" {
		return true, held + packed(asked.argument)
	}
	if !answer.known {
		return true, rest
	}
	if answer.found.number == absent {
		return next == "", rest
	}
	return next == packed(answer.found), rest
}

func packed(element value) string {
	var bytes [size]byte
	binary.LittleEndian.PutUint64(bytes[:], uint64(element.number))
	return string(bytes[:])
}

func counter(state, in, out interface{}) (bool, interface{}) {
	sum, asked, answer := state.(int), in.(input), out.(output)
	if asked.call == "increment" {
		return true, sum + asked.argument.number
	}
	return !answer.known || answer.found.number == sum, state
}

func mutex(state, in, out interface{}) (bool, interface{}) {
	taken, acquires := state.(bool), in.(input).call == "acquire"
	return taken != acquires, acquires
}
