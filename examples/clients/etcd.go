// A client of etcd's JSON gateway, for hearsay.ProgramClient and the workload "register".
//
//	CGO_ENABLED=0 go build -o client etcd.go
//	./client HOST:PORT
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
)

type object = map[string]any

// Values stay JSON, and etcd stores that text. Go encodes []byte as base64, as the gateway wants.
type call struct {
	ID                           int
	F, Key                       string
	Value, Expected, Replacement json.RawMessage
}

type rangeResponse struct {
	Kvs []struct{ Value []byte }
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: client HOST:PORT")
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	output.Encode(object{"type": "ready"})
	for input.More() {
		var c call
		if err := input.Decode(&c); err != nil {
			log.Fatal(err)
		}
		values, err := execute(c)
		outcome := object{"id": c.ID, "type": "ok", "values": values}
		if err != nil { // etcd may have executed the call all the same, so this is not "fail".
			outcome = object{"id": c.ID, "type": "info", "reason": err.Error()}
		}
		if err := output.Encode(outcome); err != nil {
			log.Fatal(err)
		}
	}
}

func execute(c call) ([]any, error) {
	key := []byte(c.Key)
	switch c.F {
	case "read":
		var response rangeResponse
		err := post("range", object{"key": key}, &response)
		return []any{response.value()}, err
	case "write":
		return []any{}, post("txn", object{"success": []any{set(key, c.Value)}}, &object{})
	case "cas": // It answers with the value that it found, expected or not.
		compare := object{"key": key, "target": "VALUE", "value": []byte(c.Expected)}
		if string(c.Expected) == "null" {
			compare = object{"key": key, "target": "VERSION", "version": 0}
		}
		get := object{"request_range": object{"key": key}}
		put := set(key, c.Replacement)
		txn := object{"compare": []any{compare}, "success": []any{get, put}, "failure": []any{get}}
		var response struct {
			Responses []struct {
				Range rangeResponse `json:"response_range"`
			}
		}
		if err := post("txn", txn, &response); err != nil {
			return nil, err
		}
		return []any{response.Responses[0].Range.value()}, nil
	}
	return nil, fmt.Errorf("unknown call %q", c.F)
}

// set returns a step of a transaction. Null stands for an absent key, so writing it deletes.
func set(key, value []byte) object {
	if string(value) == "null" {
		return object{"request_delete_range": object{"key": key}}
	}
	return object{"request_put": object{"key": key, "value": value}}
}

func post(method string, request object, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	url := "http://" + os.Args[1] + "/v3/kv/" + method
	reply, err := client.Post(url, "application/json", bytes.NewReader(body))
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	if body, err = io.ReadAll(reply.Body); err != nil {
		return err
	}
	if reply.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", reply.Status, bytes.TrimSpace(body))
	}
	return json.Unmarshal(body, response)
}

// Unlike the default client, this one ignores $HTTP_PROXY.
var client = http.Client{Transport: &http.Transport{}}

func (r rangeResponse) value() any {
	if len(r.Kvs) == 0 {
		return nil
	}
	return json.RawMessage(r.Kvs[0].Value)
}
