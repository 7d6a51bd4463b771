//! How a user's template changes an object.

use serde_json::Value;

/// Merges objects by key, and lists of named objects by name. `envFrom` adds up. Any other value is replaced, and `null` removes one.
pub fn merge(base: &mut Value, overlay: &Value) {
    match (base, overlay) {
        (Value::Object(base), Value::Object(overlay)) => {
            for (key, value) in overlay {
                match (base.entry(key).or_insert(Value::Null), value) {
                    (Value::Array(known), Value::Array(added)) if key == "envFrom" => known.extend_from_slice(added),
                    (known, value) => merge(known, value),
                }
            }
            base.retain(|_, value| !value.is_null());
        }
        (Value::Array(base), Value::Array(overlay))
            if base.iter().chain(overlay).all(|item| item["name"].is_string()) =>
        {
            for item in overlay {
                match base.iter_mut().find(|known| known["name"] == item["name"]) {
                    Some(known) => merge(known, item),
                    None => base.push(item.clone()),
                }
            }
        }
        (base, overlay) => *base = overlay.clone(),
    }
}
