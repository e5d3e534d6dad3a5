//! Draws statuses around a join, also with missing fields and wrong types, and edits them.

use serde_json::{Value, json};

use crate::harness::Dice;

pub(super) const RECORD: &str = "bootstrapWithExistingCluster";
pub(super) const JOINED: &str = "BootstrappedWithExistingCluster";

/// The match conditions send a status with more conditions to the server unread.
const CONDITIONS_MAX: usize = 100;

const JOINED_AT: &str = "2027-01-09T16:00:00Z";

/// Returns the status of a complete join.
pub(super) fn joined() -> Value {
    let conditions =
        [json!({"type": "Ready", "status": "True"}), json!({"type": JOINED, "status": "True"})];
    json!({RECORD: record(&[0, 1, 2]), "conditions": conditions})
}

/// The spec lists the members 0 and 1, so etcd-druid may prune member 2.
fn record(members: &[u8]) -> Value {
    let member = |index: &u8| {
        let url = format!("http://10.0.0.{}:2380", index + 1);
        json!({"name": format!("src-{index}"), "peerUrls": [url]})
    };
    json!({"joinedAt": JOINED_AT, "members": members.iter().map(member).collect::<Value>()})
}

fn pick(dice: &mut Dice, among: &[Value]) -> Value {
    dice.pick(among).unwrap().clone()
}

/// Returns a value that fits no field.
fn draw_odd(dice: &mut Dice) -> Value {
    let odd = json!([null, true, 7, "", "true", [], [JOINED], {}, {"type": JOINED}]);
    pick(dice, odd.as_array().unwrap())
}

/// Sets a field to `usual`. Now and then, gives it an odd value instead, or removes it.
fn set(object: &mut Value, key: &str, usual: Value, dice: &mut Dice) {
    let Some(fields) = object.as_object_mut() else { return };
    match dice.below(12) {
        0 => fields.remove(key),
        1 => fields.insert(key.to_owned(), draw_odd(dice)),
        _ => fields.insert(key.to_owned(), usual),
    };
}

fn set_record(status: &mut Value, dice: &mut Dice) {
    let mut drawn =
        pick(dice, &[record(&[0, 1, 2]), record(&[0, 1]), record(&[1, 0]), record(&[2])]);
    let time = pick(dice, &[json!(JOINED_AT), json!(JOINED_AT), json!("2027-02-01T00:00:00Z")]);
    set(&mut drawn, "joinedAt", time, dice);
    set(status, RECORD, drawn, dice);
}

fn set_condition_status(condition: &mut Value, dice: &mut Dice) {
    let usual = json!(dice.pick(&["True", "True", "True", "False", "Unknown"]));
    set(condition, "status", usual, dice);
}

fn draw_condition(dice: &mut Dice) -> Value {
    if dice.one_in(12) {
        return draw_odd(dice);
    }

    let mut condition = json!({});
    let kind = json!(dice.pick(&[JOINED, JOINED, "Ready"]));
    set(&mut condition, "type", kind, dice);
    set_condition_status(&mut condition, dice);
    condition
}

fn set_conditions(status: &mut Value, dice: &mut Dice) {
    let padding = if dice.one_in(12) { CONDITIONS_MAX - 2 } else { 0 };
    let mut conditions = vec![json!({"type": "Other", "status": "True"}); padding];
    for _ in 0..dice.below(5) {
        conditions.push(draw_condition(dice));
    }
    set(status, "conditions", json!(conditions), dice);
}

/// Returns a status that an API server can store.
pub(super) fn draw(dice: &mut Dice) -> Value {
    let mut status = joined();
    if dice.one_in(2) {
        set_record(&mut status, dice);
    }
    if !dice.one_in(3) {
        set_conditions(&mut status, dice);
    }
    status
}

/// Returns a status after one or two edits.
pub(super) fn edit(old: &Value, dice: &mut Dice) -> Value {
    let mut status = old.clone();
    for _ in 0..=dice.below(2) {
        match dice.below(16) {
            0 => status = draw_odd(dice),
            1..=3 => set_record(&mut status, dice),
            4 | 5 => set_conditions(&mut status, dice),
            _ => edit_conditions(&mut status, dice),
        }
    }
    status
}

fn edit_conditions(status: &mut Value, dice: &mut Dice) {
    let Some(Value::Array(conditions)) = status.get_mut("conditions") else { return };
    let index = dice.below(conditions.len());
    match dice.below(5) {
        _ if conditions.is_empty() => conditions.push(draw_condition(dice)),
        0 => conditions.insert(index, draw_condition(dice)),
        1 => drop(conditions.remove(index)),
        2 => dice.shuffle(conditions),
        _ => set_condition_status(&mut conditions[index], dice),
    }
}

/// Returns a status as an operator renews it every few seconds.
pub(super) fn after_routine_write(old: &Value) -> Value {
    let mut status = old.clone();
    status["readyReplicas"] = json!(2);
    let Some(Value::Array(conditions)) = status.get_mut("conditions") else { return status };

    for condition in conditions.iter_mut().filter(|condition| condition.is_object()) {
        condition["lastUpdateTime"] = json!("2027-01-09T16:00:15Z");
        condition["message"] = json!("another message");
        if condition["type"] == "Ready" {
            condition["status"] = json!("False");
        }
    }
    status
}

/// Whether the match conditions can compare the status's conditions.
pub(super) fn has_usual_conditions(status: &Value) -> bool {
    let is_short_list = |list: &Value| list.as_array().is_some_and(|it| it.len() <= CONDITIONS_MAX);
    status.get("conditions").is_none_or(is_short_list)
}
