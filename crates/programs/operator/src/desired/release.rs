//! An image that is too old for the files and commands of this operator.
//!
//! A resource keeps its image when the operator is upgraded. It is then treated like an invalid spec, until it gets another image.

use discovery::release::{advice, is_too_old};

use crate::observed::{Member, Observed};
use crate::problem::{Cause::ImageTooOld, Problem};
use crate::resource::Rubellite;

/// Fails if a pod shows that `image` is too old. While no pod answers, the last refusal stands.
pub fn check(image: &str, observed: &Observed) -> Result<(), Problem> {
    let refusal = |member: &Member| {
        let version = member.report.info.get("rubellite_version").filter(|it| is_too_old(it))?;
        let text = format!("the image has Rubellite {version}, which this operator does not manage");
        (member.pod.image == image).then(|| format!("{text}. {}. Either way begins with a new image", advice()))
    };
    let last = || observed.refused_image.clone().filter(|_| !observed.members.iter().any(Member::answers));
    observed.members.iter().find_map(refusal).or_else(last).map_or(Ok(()), |text| Err(ImageTooOld.with(text)))
}

/// The message of such a refusal in the resource's status, unless the spec has changed since.
pub fn last_refusal(resource: &Rubellite) -> Option<String> {
    let status =
        resource.status.as_ref().filter(|it| it.observed_generation == resource.metadata.generation.unwrap_or(0))?;
    let stalled = status.conditions.iter().find(|it| it.r#type == "Stalled")?;
    (stalled.reason == format!("{ImageTooOld:?}")).then(|| stalled.message.clone())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::plan::Next;
    use crate::testing::Model;

    #[test]
    fn a_resource_with_an_old_image_is_left_alone_until_it_gets_a_new_one() {
        let mut model = Model::settled(json!({"topology": "sentinel"}));
        model.observed.members.iter_mut().for_each(|it| it.report.info.set("rubellite_version", "0.8.0"));
        model.spec["resources"] = json!({"limits": {"memory": "1Gi"}});
        let secrets = model.secrets.clone();
        let (steps, next) = model.run();
        let Next::Blocked(problem) = &next else { panic!("{next:?}") };
        assert!(problem.cause == ImageTooOld && problem.message.contains(&advice()));
        assert!(steps.is_empty() && model.secrets == secrets);

        // Pods that restart must still find the files that they can read.
        let mut resource = Rubellite::new("db", serde_json::from_value(model.spec.clone()).unwrap());
        resource.status = Some(crate::status::of(&resource, &model.observed, &next, ""));
        let mut silent = Observed { refused_image: last_refusal(&resource), ..model.observed.clone() };
        silent.members.iter_mut().for_each(|it| it.report = Default::default());
        assert_eq!(check("first", &silent).as_ref(), Err(problem));
        resource.metadata.generation = Some(2);
        assert_eq!(last_refusal(&resource), None);

        model.spec["image"] = json!("second");
        assert_eq!(model.run().1, Next::Done);
        assert!(model.observed.members.iter().all(|it| it.pod.image == "second"));
    }
}
